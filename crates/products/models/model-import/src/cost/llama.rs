//! Upper bounds for the Llama program. They use floats, which no manifest can overflow.

use super::Cost;
use model_format::{Llama, Manifest, Options, Precision, PromptForm, TOKENIZER_FILE};

const MIB: f64 = (1 << 20) as f64;

pub(super) fn cost(manifest: &Manifest, model: &Llama, options: &Options, item_bytes: u64) -> Cost {
    let size = |is_tokenizer: bool| -> f64 {
        let files = manifest.files.iter();
        let files = files.filter(|file| (file.name == TOKENIZER_FILE) == is_tokenizer);
        files.map(|file| file.size_bytes as f64).sum()
    };
    let (tokenizer_bytes, weight_bytes) = (size(true), size(false));
    let [vocabulary, layers, width, wide, heads, head_width] = [
        model.vocabulary,
        model.layers,
        model.width,
        model.feed_forward_width,
        model.heads,
        model.head_width,
    ]
    .map(f64::from);
    let text_bytes = text_bytes(model, options, item_bytes);
    let Tokens { read, generated, predicted, cached } = Tokens::new(model, options, text_bytes);
    let chunk = Llama::CHUNK_TOKENS as f64;
    let activations = 2.0 * (width + wide) + 3.0 * heads * head_width;
    let cache_bytes = (cached + 32.0) * model.cache_bytes_per_token() as f64;
    let stop_bytes: f64 = options.stop.iter().map(|stop| stop.len() as f64 + 2.0).sum();

    // The prices of products are in docs/reference/kernels.md. The other factors are measured.
    let is_quantized = |name: &str, precision| {
        matches!(precision, Precision::Int8 | Precision::Int4)
            || name.ends_with("norm.weight")
            || name.ends_with("bias")
    };
    let parameters = manifest.parameters as f64;
    let (product_fuel, access_fuel) =
        match model.weights.iter().all(|(name, weight)| is_quantized(name, weight.precision)) {
            true => (parameters / 32.0, weight_bytes / 4.0),
            false => (parameters / 16.0, parameters * (1.0 + 16.0 / width)),
        };
    let attention_fuel = heads * cached * (head_width / 7.0 + 8.0);
    let token_fuel = product_fuel + layers * (20.0 * activations + attention_fuel) + 200.0 * width;
    let pass_fuel = access_fuel + cache_bytes / 3.0 + layers * heads * 10e3;
    let logit_fuel = match options.temperature > 0.0 {
        true if options.top_p < 1.0 || options.top_k > 0 => 1000.0,
        true => 150.0,
        false => 40.0,
    };
    let item_fuel = (read + generated) * token_fuel
        + ((read / chunk.min(cached).max(1.0)).ceil() + generated) * pass_fuel
        + predicted * vocabulary * logit_fuel
        + generated * (500e3 + stop_bytes * 20e3)
        + text_bytes * 20e3
        + item_bytes as f64 * 200.0
        + 50e6;

    let logit_rows = if options.form == PromptForm::Perplexity { chunk } else { 8.0 };
    let buffer_bytes = 4.0 * (chunk * (activations + 4.0 * cached) + logit_rows * vocabulary);
    let memory_bytes = 32.0 * MIB
        + 20.0 * tokenizer_bytes
        + 600.0 * text_bytes
        + 8.0 * item_bytes as f64
        + 1.25 * cache_bytes
        + 2.0 * buffer_bytes;
    // The longest tokens have 256 bytes, and JSON doubles line ends and tabs. A stream repeats them.
    let token_bytes = if options.stream { 2.0 * 512.0 + 32.0 } else { 512.0 };
    Cost {
        start_fuel: (500e6 + 500.0 * tokenizer_bytes) as u64,
        item_fuel: item_fuel as u64,
        memory_bytes: memory_bytes.min(4096.0 * MIB) as u64,
        output_bytes: (4096.0 + token_bytes * generated) as u64,
    }
}

/// The size of the text that the tokenizer gets.
fn text_bytes(model: &Llama, options: &Options, item_bytes: u64) -> f64 {
    let length = |text: &Option<String>| text.as_ref().map_or(0, String::len);
    let added = match options.form {
        PromptForm::Raw | PromptForm::Perplexity => 0,
        // The JSON around a message has more bytes than a template adds tokens to it.
        PromptForm::User | PromptForm::Messages => {
            // A long template is mostly code, and words of several bytes.
            let template = length(&model.chat_template);
            length(&options.system) + template.min(512 + template / 3)
        }
    };
    // UTF-16 grows by half at most.
    (1.5 * item_bytes as f64 + added as f64).min(Llama::MAX_TEXT_BYTES as f64)
}

/// The maximum numbers of tokens of an item.
struct Tokens {
    read: f64,
    generated: f64,
    /// Tokens whose logits are computed.
    predicted: f64,
    cached: f64,
}

impl Tokens {
    fn new(model: &Llama, options: &Options, text_bytes: f64) -> Self {
        // A tokenizer may add a start token and a space.
        let (read, context) = (text_bytes + 2.0, f64::from(model.usable_context_tokens()));
        if options.form == PromptForm::Perplexity {
            let cached = read.min(context).min(Llama::WINDOW_TOKENS as f64);
            return Self { read, generated: 0.0, predicted: read, cached };
        }
        let generated = context.min(options.max_tokens.into());
        let cached = context.min(read + generated);
        Self { read: cached - generated, generated, predicted: generated, cached }
    }
}
