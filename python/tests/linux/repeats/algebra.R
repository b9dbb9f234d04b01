# BLAS and LAPACK, with the seed that R takes from the clock once a script has cleared everything.
rm(list = ls(all.names = TRUE))
x <- matrix(rnorm(300 * 80), 300)
cat(sprintf("%a\n", c(coef(lm(exp(x[, 1]) ~ x[, -1])), svd(x)$d, solve(crossprod(x))[1, ])))
