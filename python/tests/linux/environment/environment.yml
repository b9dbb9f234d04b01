# The packages of all tests of Linux tasks. After a change, run here: polity install environment
channels:
  - conda-forge
dependencies:
  - ipykernel
  - matplotlib-base
  - nbclient
  - numpy
  - pandoc
  - python
  - r-base
  - r-ggplot2
  - r-lme4
  - r-rmarkdown
  - r-svglite
