# Sends softmax, GELU and SiLU to the hooks in rten.rs. `models/compile` runs these edits.

unary=ops/unary_elementwise.rs
edit ops/mod.rs '^mod unary_elementwise' 'pub(crate) &'
edit $unary '^trait UnaryKernel' 'pub(crate) &'
edit $unary 'SimdKernel<vecmath::Gelu>' 'crate::hooks::Activation'
edit $unary 'SimdKernel(vecmath::Gelu {})' 'crate::hooks::get().gelu'
edit $unary 'SimdKernel(vecmath::Silu {})' 'crate::hooks::get().silu'

edit ops/attention.rs '^use rten_vecmath::Softmax' 'use crate::hooks::Softmax'
edit ops/norm.rs 'vecmath::Softmax::' 'crate::hooks::Softmax::'
# One call for all rows, where they are contiguous.
edit ops/attention.rs '^    qk.lanes_mut(axis)' \
    'if let Some(rows) = qk.data_mut() { \
        (crate::hooks::get().softmax)(rows, m.size(axis), Some(m), flush_nans); \
        return Ok(qk); \
    } &'

# The host reads float matrices as they are, so only those of bytes are packed.
edit ops/conv.rs 'let prepacked_kernel = if ' '&size_of::<W>() == 1 \&\& '
edit ops/matmul.rs 'let prepacked_a = (' '&size_of::<LhsT>() == 1 \&\& '

# In WebAssembly, `f32::max` calls a function for each value.
edit $unary 'val.max(0.))' 'if val < 0. { 0. } else { val })'
edit ops/pooling.rs 'acc.max(x),' 'crate::hooks::max(acc, x),'

# In ONNX, the sign of 0 is 0.
edit $unary '[$]type::signum(self)' 'if self == 0 as $type { self } else { & }'
# ArgMax and ArgMin give the first of equal values.
edit ops/reduce.rs 'max_by(|a, b| compare(a.1, b.1)' '&.then(b.0.cmp(\&a.0))'
# A product with a vector has no axis for its columns.
edit ops/matmul.rs '^        output.reshape(out_shape);' \
    'output.reshape(\&out_shape[..out_shape.len() - usize::from(b_is_vec)]);'
# A sum is the bias of a product only if it has a value for each column of a constant matrix.
edit optimize/fusions.rs '=> const_node.shape().len() == 1' \
    '& \&\& matches!(matmul_add_match.node_id("b").and_then(|b| graph.get_node(b)), \
        Some(Node::Constant(b)) if b.shape().get(1..) == Some(const_node.shape()))'
