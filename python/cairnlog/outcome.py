"""The outcomes of a read. They are the same in every language of cairnlog."""

from enum import IntEnum


class ReadOutcome(IntEnum):
    """The outcome of a read. Numbers below 100 are those of RocketMQ's ``GetMessageStatus``."""

    # The rest is written by `make generated`.

    FOUND = 0
    """The batch has at least one message."""
    NO_MATCHED_MESSAGE = 1
    """The filter wants none of the messages that were read, or no message has the key or the id.
    Continue at the batch's next offset."""
    MESSAGE_WAS_REMOVING = 2
    """Retention has removed these messages. Continue at the batch's next offset."""
    OFFSET_FOUND_NULL = 3
    """The queue has no file for this queue offset. Continue at the batch's next offset. In a reader
    beside the writer that can be the same queue offset: then the log still has these messages, and
    the writer is about to build the file again. Wait for it."""
    OFFSET_OVERFLOW_BADLY = 4
    """The queue offset is after the end of the queue. The next offset is the end."""
    OFFSET_OVERFLOW_ONE = 5
    """The queue offset is the end of the queue. The next message will be there. A tail or a
    consumer whose time runs out gives this, too."""
    OFFSET_TOO_SMALL = 6
    """The queue offset is before the first message of the queue, which is the next offset."""
    NO_MATCHED_LOGIC_QUEUE = 7
    """There is no such queue."""
    NO_MESSAGE_IN_QUEUE = 8
    """The queue has never had a message."""
    END_OF_LOG = 100
    """A read of the log found no message, because the physical offset is the end of the log."""
