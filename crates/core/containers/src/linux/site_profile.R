# R reads this file first in every Linux task. It leaves no visible name in the workspace.
local({
  own_profile <- file.path(R.home("etc"), "Rprofile.site")
  if (file.exists(own_profile)) sys.source(own_profile, globalenv())

  # Replaces a function as soon as its package loads. `wrap` gets the original.
  replace <- function(package, name, wrap) {
    change <- function(...) {
      namespace <- asNamespace(package)
      original <- namespace[[name]]
      if (is.null(original)) return()
      unlockBinding(name, namespace)
      assign(name, wrap(original), namespace)
      lockBinding(name, namespace)
    }
    if (isNamespaceLoaded(package)) change() else setHook(packageEvent(package, "onLoad"), change)
  }

  require_locked <- function(packages) {
    for (package in packages) {
      if (!nzchar(system.file(package = package))) {
        stop(
          "there is no package called ", sQuote(package), " in polity.lock, and a task has no ",
          "network; run: polity install environment --add r-", tolower(package),
          call. = FALSE
        )
      }
    }
    invisible()
  }
  replace("utils", "install.packages", function(original) {
    function(pkgs, lib, repos = "", ...) {
      is_local <- is.null(repos) || (length(pkgs) && all(endsWith(pkgs, ".tar.gz")))
      if (is_local) original(pkgs, lib, repos = NULL, ...) else require_locked(pkgs)
    }
  })
  replace("BiocManager", "install", function(original) {
    function(pkgs = NULL, ...) require_locked(pkgs)
  })

  # The lock has settled all versions already.
  skip <- function(original) function(...) invisible()
  replace("utils", "update.packages", skip)
  for (name in c("activate", "load", "restore")) replace("renv", name, skip)

  # Scripts ask RStudio for their own path. The answer is the innermost file that is running.
  start <- getwd()
  running_file <- function(...) {
    script <- sub("^--file=", "", grep("^--file=", commandArgs(), value = TRUE))
    script <- c(script, commandArgs()[which(commandArgs() == "-f") + 1])[1]
    path <- gsub("~+~", " ", script, fixed = TRUE)
    bases <- start
    for (at in seq_len(sys.nframe())) {
      if (identical(sys.function(at), source) && is.character(sys.frame(at)$ofile)) {
        path <- sys.frame(at)$ofile
        bases <- c(sys.frame(at)$owd, getwd(), start)
      } else if (isNamespaceLoaded("knitr") && identical(sys.function(at), knitr::knit)) {
        path <- c(knitr::current_input(dir = TRUE), path)[1]
      }
    }
    if (is.na(path)) stop("RStudio is not running, and no script is; use: Rscript FILE", call. = FALSE)
    places <- if (grepl("^([/~]|.:)", path)) path else file.path(bases, path)
    normalizePath(c(Find(file.exists, places), path)[1], mustWork = TRUE)
  }
  context <- function(...) list(id = "polity", path = running_file())
  replace("rstudioapi", "getActiveDocumentContext", function(original) context)
  replace("rstudioapi", "getSourceEditorContext", function(original) context)
  replace("rstudioapi", "documentPath", function(original) running_file)
  replace("rstudioapi", "getActiveProject", function(original) function() "/out")

  # R's own seed contains the process id, which varies when several programs start at once.
  unused_seed <- NULL
  seed <- function() {
    if (!exists(".Random.seed", globalenv(), inherits = FALSE)) {
      device <- file("/dev/urandom", "rb", raw = TRUE)
      on.exit(close(device))
      # One of the 2^32 values reads as NA.
      set.seed(sum(readBin(device, "integer"), na.rm = TRUE))
      unused_seed <<- globalenv()$.Random.seed
    }
  }
  seed()
  replace("parallel", "mc.set.stream", function(original) {
    function() {
      original()
      seed()
    }
  })
  # Plain R has no seed before its first draw, so workers that it forks until then draw differently.
  replace("parallel", "mcfork", function(original) {
    function(...) {
      process <- original(...)
      if (inherits(process, "masterProcess") && identical(globalenv()$.Random.seed, unused_seed)) {
        rm(".Random.seed", envir = globalenv())
        seed()
      }
      process
    }
  })

  # R reads the date every second while it waits for forked workers. The machine's speed would so
  # reach the clock, and the date in every later PDF.
  replace("parallel", "selectChildren", function(original) {
    box <- dyn.load("/polity/preload.so")
    function(children = NULL, timeout = 0) {
      if (isTRUE(timeout < 0)) {
        saved <- .C(box$polity_save_clock, raw(8))[[1]]
        on.exit(.C(box$polity_restore_clock, saved))
      }
      original(children, timeout)
    }
  })
})
