# Forked workers without a seed draw different numbers, and a sleep moves the clock.
before <- Sys.time()
Sys.sleep(0.2)
stopifnot(Sys.time() - before >= 0.2)
draw <- function(index) runif(1)
draws <- unlist(parallel::mclapply(1:6, draw, mc.cores = 3, mc.preschedule = FALSE))
stopifnot(!anyDuplicated(draws))
print(draws)
print(parallel::detectCores())

# The time that workers take must not reach their parent's clock, and so the date in its PDFs.
waited <- system.time(parallel::mclapply(c(2, 2), Sys.sleep, mc.cores = 2))
stopifnot(waited[["elapsed"]] < 1)
