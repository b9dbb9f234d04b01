"""Reports the pressure that the variable PRESSURE gives, or fails without it."""

import os
import sys

print(os.environ.get("PRESSURE") or sys.exit("the sensor does not answer"), "bar")
