//! The operators that the ONNX program runs, and the attributes that it cannot honour.

use super::{
    graph::ints,
    protobuf::{Message, Value, field},
    weights::element_type,
};
use crate::Error;

const STANDARD: &str = "\
    Abs Acos Acosh Add And ArgMax ArgMin Asin Asinh Atan Atanh Attention AveragePool \
    BatchNormalization Cast CastLike Ceil Clip Concat ConcatFromSequence Constant ConstantOfShape \
    Conv ConvInteger ConvTranspose Cos Cosh CumSum DepthToSpace DequantizeLinear Div Dropout \
    DynamicQuantizeLinear Einsum Elu Equal Erf Exp Expand EyeLike Flatten Floor GRU Gather \
    GatherElements GatherND Gelu Gemm GlobalAveragePool GlobalMaxPool Greater GreaterOrEqual \
    GridSample HardSigmoid HardSwish Identity If InstanceNormalization IsInf IsNaN LSTM \
    LayerNormalization LeakyRelu Less LessOrEqual Log LogSoftmax Loop LpNormalization MatMul \
    MatMulInteger Max MaxPool Mean Min Mod Mul Neg NonZero Not OneHot Or PRelu \
    Pad Pow QuantizeLinear RMSNormalization Range Reciprocal ReduceL1 ReduceL2 ReduceLogSum \
    ReduceLogSumExp ReduceMax ReduceMean ReduceMin ReduceProd ReduceSum ReduceSumSquare Relu \
    Reshape Resize ReverseSequence RotaryEmbedding Round Scatter ScatterElements ScatterND \
    SequenceAt SequenceConstruct SequenceEmpty SequenceErase SequenceInsert SequenceLength Shape \
    Sigmoid Sign SimplifiedLayerNormalization Sin Sinh Size Slice Softmax Softplus Softsign Split \
    SplitToSequence Sqrt Squeeze Sub Sum Swish Tan Tanh Tile TopK Transpose Trilu Unsqueeze \
    Upsample Where Xor";

const MICROSOFT: &str = "\
    BiasGelu DynamicQuantizeLSTM FastGelu Gelu GroupQueryAttention MatMulNBits MultiHeadAttention \
    QuickGelu RotaryEmbedding SkipLayerNormalization SkipSimplifiedLayerNormalization";

/// Operators, some of their attributes, and the only values that those may have.
const LIMITS: &[(&str, &str, &str)] = &[
    ("ArgMax ArgMin", "select_last_index", "0"),
    ("Attention", "left_window_size right_window_size", ""),
    ("AveragePool MaxPool", "dilations", "1"),
    ("BatchNormalization", "spatial", "1"),
    ("BatchNormalization", "training_mode", "0"),
    ("Cast CastLike QuantizeLinear", "saturate", "1"),
    ("Constant", "sparse_value value_string value_strings", ""),
    ("Conv ConvInteger AveragePool MaxPool", "auto_pad", "NOTSET VALID SAME_UPPER"),
    ("ConvTranspose", "auto_pad", "NOTSET VALID SAME_UPPER"),
    ("ConvTranspose", "output_shape", ""),
    ("DequantizeLinear", "block_size output_dtype", "0"),
    ("GridSample", "mode padding_mode", "linear bilinear zeros"),
    ("GRU LSTM", "activations", "Sigmoid Tanh"),
    ("GRU LSTM", "clip input_forget layout", "0"),
    ("IsInf", "detect_negative detect_positive", "1"),
    ("LayerNormalization RMSNormalization", "stash_type", "1"),
    ("MatMulNBits", "bits", "4"),
    ("MaxPool", "storage_order", "0"),
    ("QuantizeLinear", "block_size precision", "0"),
    ("Resize", "antialias exclude_outside extrapolation_value", "0"),
    ("Resize", "axes", ""),
    ("Resize", "coordinate_transformation_mode", RESIZE_COORDINATES),
    ("Resize", "cubic_coeff_a", "-0.75"),
    ("Resize Upsample", "mode keep_aspect_ratio_policy", "nearest linear stretch"),
    ("ScatterElements ScatterND", "reduction", "none add mul min max"),
];
const RESIZE_COORDINATES: &str = "align_corners asymmetric half_pixel pytorch_half_pixel";

/// Refuses a node that the program would fail on, or would compute wrongly.
pub(super) fn check(node: &Message, opset: i64) -> Result<(), Error> {
    let (domain, operator) = (node.text(field::NODE_DOMAIN), node.text(field::NODE_OPERATOR));
    let refuse = |form: &str| {
        let name = if domain.is_empty() { operator.into() } else { format!("{domain}.{operator}") };
        Err(Error::Unsupported(format!(
            "the model uses the operator {}{form}, which is not supported; export the model \
             without it, or choose another model",
            name.escape_debug()
        )))
    };
    let known = match domain {
        "" | "ai.onnx" => STANDARD,
        "com.microsoft" => MICROSOFT,
        _ => "",
    };
    if !lists(known, operator) {
        return refuse("");
    }
    if opset < if operator == "Resize" { 11 } else { 7 } {
        return refuse(&format!(" of opset {opset}"));
    }
    let max_outputs = match operator {
        "BatchNormalization" | "LayerNormalization" | "MaxPool" => 1,
        "Attention" => 3,
        _ => usize::MAX,
    };
    if node.texts(field::NODE_OUTPUT).skip(max_outputs).any(|name| !name.is_empty()) {
        return refuse(" with its optional outputs");
    }
    let has = |input| node.texts(field::NODE_INPUT).nth(input).is_some_and(|name| !name.is_empty());
    match operator {
        "Dropout" if has(2) => return refuse(" with a training mode"),
        "GRU" | "LSTM" | "DynamicQuantizeLSTM" if has(4) || has(7) => {
            return refuse(" with sequence lengths or peepholes");
        }
        "GRU" if ints(node, "linear_before_reset").ne([1]) => {
            return refuse(" without linear_before_reset");
        }
        "Pad" if has(3) => return refuse(" with axes"),
        _ => {}
    }
    for attribute in node.messages(field::NODE_ATTRIBUTE) {
        let name = attribute.text(field::NAME);
        if name == "to" {
            element_type(attribute.int(field::ATTRIBUTE_INT), node.text(field::NODE_OUTPUT))?;
        }
        if name == "kernel_shape" && attribute.ints(field::ATTRIBUTE_INTS).count() > 2 {
            return refuse(" in more than two dimensions");
        }
        let limit = LIMITS.iter().find(|limit| lists(limit.0, operator) && lists(limit.1, name));
        let Some((_, _, allowed)) = limit else { continue };
        if allowed.is_empty() {
            return refuse(&format!(" with {name}"));
        }
        if let Some(value) = values(attribute).find(|value| !lists(allowed, value)) {
            return refuse(&format!(" with {name} = {}", value.escape_debug()));
        }
    }
    Ok(())
}

fn lists(words: &str, word: &str) -> bool {
    words.split_ascii_whitespace().any(|listed| listed == word)
}

fn values(attribute: &Message) -> impl Iterator<Item = String> {
    let ints = attribute.ints(field::ATTRIBUTE_INT).chain(attribute.ints(field::ATTRIBUTE_INTS));
    let texts =
        attribute.texts(field::ATTRIBUTE_TEXT).chain(attribute.texts(field::ATTRIBUTE_TEXTS));
    let floats = attribute.values(field::ATTRIBUTE_FLOAT).filter_map(|value| match value {
        Value::Float(number) => Some(number.to_string()),
        _ => None,
    });
    ints.map(|number| number.to_string()).chain(texts.map(Into::into)).chain(floats)
}
