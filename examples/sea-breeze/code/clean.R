# Converts one station's observations to local time and degrees Celsius.
# Usage: Rscript code/clean.R JFK
source("code/helpers.R")

station <- commandArgs(trailingOnly = TRUE)[1]
raw <- read.csv(paste0("data/raw/", station, ".csv"))
raw <- raw[!is.na(raw$temp_f), ]
time <- as.POSIXct(raw$time_utc, format = "%Y-%m-%dT%H:%M:%SZ", tz = "UTC")

clean <- data.frame(
  day = format(time, "%F", tz = "America/New_York"),
  hour = as.integer(format(time, "%H", tz = "America/New_York")),
  temp_c = round(celsius(raw$temp_f), 1)
)
write_table(clean, paste0("data/clean/", station, ".csv"))
cat(station, "has", nrow(clean), "observations\n")
