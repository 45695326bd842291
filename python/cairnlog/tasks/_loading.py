"""Keeps a child process from repeating the work of the program whose tasks it imports."""

module: str | None = None
"""The module that this child is importing."""


def refuse(call: str) -> None:
    if module is not None:
        raise RuntimeError(
            f"a child process imports {module}, which calls {call}:"
            ' put that call below `if __name__ == "__main__":`'
        )


def refuse_in_script(call: str) -> None:
    """Each process imports the other modules, so they expect to run more than once."""
    if module == "__main__":
        refuse(call)
