//! Serves jobs, files, names, keys and status to gRPC clients.
