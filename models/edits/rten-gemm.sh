# Offers every float product to the hook in rten-gemm.rs. `models/compile` runs these edits.

edit kernels.rs '^pub unsafe trait Kernel<.*{' \
    '& fn hook(\&self) -> Option<crate::hooks::Product<LhsT, RhsT, OutT>> { None }'
edit kernels/wasm.rs 'for WasmKernel {' \
    '& fn hook(\&self) -> Option<crate::hooks::Product> { crate::hooks::PRODUCT.get().copied() }'
edit lib.rs '// Use optimized path for vector-matrix products.' \
    'if let (Some(hook), GemmInputA::Unpacked(a)) = (kernel.hook(), a) \
        \&\& matches!(b, GemmInputB::Unpacked(_) | GemmInputB::Im2Col(_)) \
        \&\& (bias.is_none() || beta == OutT::zero()) \
    { \
        let (out, beta) = hooks::initialise(output_mat, beta, bias); \
        hook(a, b, alpha, beta, out); \
        return Ok(out); \
    }'
