"""What Polity adds to the interpreter, so that scripts run as they do on a 64-bit Linux."""
