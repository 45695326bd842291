"""The seed of all random tests.

SPDX-License-Identifier: Apache-2.0
"""

import os


def seed() -> int:
    """Returns CAIRNLOG_SEED, which the Makefile sets to SEED. Without it, the seed is 1."""
    return int(os.environ.get("CAIRNLOG_SEED") or 1)
