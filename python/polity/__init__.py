"""Runs Python on machines whose owners do not have to trust each other, with receipts."""

# These stay out of __all__, so that `import *` does not replace scikit-learn's `datasets`.
from . import datasets as datasets
from . import federated as federated
from . import kv as kv
from ._errors import (
    CannotTravelError,
    NodeError,
    PolityError,
    TaskError,
    UsageError,
    VerificationError,
)
from ._executor import Executor
from ._job import Job, Verification, verify
from ._model import Model, model
from ._result import File, Result
from ._run import job, run
from .kv import Keys

__all__ = [
    "CannotTravelError",
    "Executor",
    "File",
    "Job",
    "Keys",
    "Model",
    "NodeError",
    "PolityError",
    "Result",
    "TaskError",
    "UsageError",
    "Verification",
    "VerificationError",
    "job",
    "model",
    "run",
    "verify",
]
# That of the program: `cargo xtask package` puts both into one wheel.
__version__ = "0.5.0"
