# Polity compares contents and repeats only the tasks that changed, so make may always ask it.
# For a quick draft in a network: make RUN_OPTIONS="--verify single"
.PHONY: figure fits cleaned

figure: fits
	polity run figure.py --input fits -o figure $(RUN_OPTIONS)

fits: cleaned
	polity run fit.py --param degree=1..4 --input cleaned -o fits $(RUN_OPTIONS)

cleaned:
	polity run clean.py --each 'raw/*.csv' -o cleaned $(RUN_OPTIONS)
