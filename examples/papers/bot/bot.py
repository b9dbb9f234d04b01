"""Reads prices, and advises to buy if the last one is below their mean."""

import sys

prices = [float(word) for word in sys.stdin.read().split()]
print("buy" if prices[-1] < sum(prices) / len(prices) else "sell")
