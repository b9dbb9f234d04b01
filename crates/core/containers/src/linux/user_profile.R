# Runs a task's .Rprofile without the line by which renv or packrat would replace the locked library.
if (file.exists(".Rprofile")) local({
  drop_bootstrap <- function(code) {
    if (deparse(code[[1]])[1] %in% c("source", "base::source") &&
      any(grepl("renv/activate.R|packrat/init.R", deparse(code)))) {
      return(quote(invisible()))
    }
    for (at in seq_along(code)) {
      if (is.call(code[[at]])) code[[at]] <- drop_bootstrap(code[[at]])
    }
    code
  }
  for (code in parse(".Rprofile")) {
    eval(if (is.call(code)) drop_bootstrap(code) else code, globalenv())
  }
})
