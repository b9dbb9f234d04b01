# Writes a table for each site, then reads and summarises all of them.
set.seed(1)
for (site in 1:1000) {
  visits <- data.frame(site, month = 1:12, count = rpois(240, 5))
  write.csv(visits, file.path(tempdir(), paste0(site, ".csv")), row.names = FALSE)
}
files <- list.files(tempdir(), "csv$", full.names = TRUE)
print(aggregate(count ~ month, do.call(rbind, lapply(files, read.csv)), mean))
