# Functions that several scripts use.

celsius <- function(fahrenheit) (fahrenheit - 32) * 5 / 9

write_table <- function(table, path) {
  dir.create(dirname(path), showWarnings = FALSE)
  write.csv(table, path, row.names = FALSE, quote = FALSE)
}
