# Shortens the build of llama.cpp: optimises only the code that runs for each token.
set(CMAKE_C_FLAGS_RELEASE -DNDEBUG)
set(CMAKE_CXX_FLAGS_RELEASE -DNDEBUG)
set(LLAVA_BUILD OFF CACHE BOOL "")
set(LLAMA_BUILD_COMMON OFF)
set(GGML_NATIVE ON CACHE BOOL "")
cmake_language(DEFER CALL target_compile_options ggml-cpu PRIVATE -O3)
cmake_language(DEFER CALL target_compile_options ggml-base PRIVATE -O2)
set(PER_TOKEN batch context graph kv-cache)
list(TRANSFORM PER_TOKEN REPLACE ".+" "${CMAKE_SOURCE_DIR}/vendor/llama.cpp/src/llama-\\0.cpp")
cmake_language(DEFER CALL set_source_files_properties ${PER_TOKEN}
    TARGET_DIRECTORY llama PROPERTIES COMPILE_OPTIONS -O2)
