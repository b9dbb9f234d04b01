"""Keeps times and addresses out of notebooks. Both depend on races among the kernel's threads."""

import os
import re

from ipykernel.iostream import OutStream
from IPython.core.formatters import PlainTextFormatter
from jupyter_client import session

# In seconds. A timer would cut printed text into varying pieces; the end of a cell still sends it.
OutStream.flush_interval = 1e6

format_plain = PlainTextFormatter.__call__


def without_addresses(formatter, value):
    text = format_plain(formatter, value)
    return text and re.sub(r" at 0x[0-9a-fA-F]+(?=[>,;])", "", text)


PlainTextFormatter.__call__ = without_addresses

# A client that reads no jupyter_config.json stores the dates of the kernel's messages.
if hasattr(session, "utcnow"):
    now = session.utcnow()
    start = now.fromtimestamp(int(os.environ.get("SOURCE_DATE_EPOCH", "0")), now.tzinfo)
    session.utcnow = lambda: start
