#!/usr/bin/env python3
"""Confirms a debtor's payment in Litecoin, as `accounts.confirm_payment` (see README.md).

The reference is the id of a transaction. Only what it pays to addresses whose label is the debtor's
key counts, so nobody can claim another's payment.
"""

import argparse
import json
import os
import re
import subprocess
import sys
from decimal import ROUND_DOWN, Decimal
from typing import Any, NoReturn

# Polity's amounts have six decimal places.
SMALLEST_AMOUNT = Decimal("0.000001")
# About two hours. In April 2026 the main chain dropped 13 blocks.
CONFIRMATIONS = 48
# 0.21.5.8. Older versions accept MWEB blocks that the network rejects.
MIN_VERSION = 21_05_08
# The exit code of litecoin-cli for a transaction that the wallet does not have.
UNKNOWN_TRANSACTION = 5


def positive(text: str) -> Decimal:
    """A plain decimal number above zero."""
    if not re.fullmatch(r"\d{1,12}(\.\d{1,8})?", text) or not Decimal(text):
        raise argparse.ArgumentTypeError("write a number above zero, such as 80 or 0.5")
    return Decimal(text)


def cannot_check(reason: str) -> NoReturn:
    """Exits with the code that tells the debtor that the creditor must act."""
    print(reason, file=sys.stderr)
    sys.exit(os.EX_UNAVAILABLE)


def ask(client: list[str], *request: str) -> Any:
    """The answer of Litecoin Core."""
    try:
        done = subprocess.run([*client, *request], capture_output=True, text=True)
    except OSError as error:
        cannot_check(f"cannot run {client[0]}: {error.strerror}; correct confirm_payment")
    if done.returncode == UNKNOWN_TRANSACTION and request[0] == "gettransaction":
        sys.exit(f"the wallet does not show {request[1]}")
    if done.returncode:
        cannot_check(
            f"{client[0]} failed: {' '.join(done.stderr.split())}\n"
            "check that litecoind runs with its wallet loaded, and that the user of Polity's node "
            "can read the RPC credentials"
        )
    return json.loads(done.stdout, parse_float=Decimal)


def is_received(output: dict[str, Any]) -> bool:
    """Whether an entry of a transaction's `details` counts.

    Coins that leave MWEB arrive in the last transaction of a block, as `hogex`. A wallet that was
    running also lists them under the sender's id, with an `mweb_out` of zeros.
    """
    return output["category"] in ("receive", "hogex") and output.get("mweb_out") != "0" * 64


def main() -> None:
    """Exits with 0 only if the wallet has received exactly the reported amount."""
    parser = argparse.ArgumentParser(description=__doc__)
    add = parser.add_argument
    add("--rate", type=positive, required=True, help="the units of the account for one coin")
    add("--confirmations", type=positive, default=CONFIRMATIONS, help="default: %(default)s blocks")
    add("client", nargs="+", help="after --, litecoin-cli with its options")
    options = parser.parse_args()
    try:
        debtor = os.environ["POLITY_DEBTOR"]
        amount = Decimal(os.environ["POLITY_AMOUNT"])
        txid = os.environ["POLITY_REFERENCE"]
    except KeyError as error:
        sys.exit(f"{error} is not set; a node runs this program as accounts.confirm_payment")
    # A wallet accepts other spellings too, and Polity would count each as a new payment.
    if not re.fullmatch("[0-9a-f]{64}", txid):
        sys.exit("the reference must be the id of the transaction, in lower case")
    is_public = ask(options.client, "getblockchaininfo")["chain"] != "regtest"
    if is_public and ask(options.client, "getnetworkinfo")["version"] < MIN_VERSION:
        cannot_check("this Litecoin Core can follow an invalid chain; update to 0.21.5.8 or later")
    # With "true", the wallet also reports addresses that it only watches.
    found = ask(options.client, "gettransaction", txid, "true")
    if found["confirmations"] < 0:
        sys.exit(f"another transaction has spent the coins of {txid}")
    if found["confirmations"] < options.confirmations:
        sys.exit(f"{txid} has {found['confirmations']} of {options.confirmations} confirmations")
    received = [output for output in found["details"] if is_received(output)]
    coins = sum(output["amount"] for output in received if output.get("label") == debtor)
    paid = (coins * options.rate).quantize(SMALLEST_AMOUNT, ROUND_DOWN)
    if paid != amount:
        sys.exit(f"{txid} pays {paid} to the addresses of {debtor}, not {amount}")


if __name__ == "__main__":
    main()
