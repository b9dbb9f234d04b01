//! The macro that turns the rows of the list into types.

macro_rules! requests {
    ($(
        $(#[$meta:meta])*
        $name:ident { $( $(#[$field_meta:meta])* $field:ident: $type:ty ),* $(,)? }
            -> $answer:ty as $format:ident,
            $scope:ident, $method:literal, $base:tt $rest:literal
            $(, check $check:ident)? $(, check_answer $check_answer:ident)? $(, body_bytes $body_bytes:ident)?
            $(, attachment $attachment:ident)?;
    )+) => {
        $(
            #[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
            #[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
            #[serde(deny_unknown_fields)]
            $(#[$meta])*
            pub struct $name { $( $(#[$field_meta])* pub $field: $type, )* }

            impl Request for $name {
                type Answer = $answer;
                type Format = $format;
                const NAME: &'static str = stringify!($name);
                const METHOD: &'static str = $method;
                const PATH: [&'static str; 2] = [$base, $rest];
                const FIELDS: &'static [&'static str] = &[$( stringify!($field) ),*];
                const SCOPE: Scope = Scope::$scope;
                $( const BODY_BYTES: usize = path::$body_bytes; )?
                $( fn check(&self) -> Result<(), ApiError> { checks::$check(self) } )?
                $( fn check_answer(&self, answer: &$answer) -> Result<(), ApiError> {
                    checks::$check_answer(self, answer)
                } )?
                $(
                    const HAS_ATTACHMENT: bool = true;
                    fn attachment(&self) -> &[u8] { &self.$attachment }
                    fn attach(&mut self, content: Bytes) { self.$attachment = content; }
                )?
                fn into_any(self) -> AnyRequest { AnyRequest::$name(self) }
                fn from_any(request: AnyRequest) -> Option<Self> {
                    if let AnyRequest::$name(request) = request { Some(request) } else { None }
                }
                #[cfg(feature = "schema")]
                fn schemas(generator: &mut schemars::SchemaGenerator) -> RequestSchemas {
                    RequestSchemas {
                        request: <Self as schemars::JsonSchema>::json_schema(generator),
                        answer: <$format as AnswerSchema<$answer>>::schema(generator),
                    }
                }
            }
        )+

        /// A request of the list.
        #[derive(Clone, Debug, PartialEq, Eq)]
        #[allow(clippy::large_enum_variant, reason = "a request is moved only a few times")]
        pub enum AnyRequest { $( $name($name), )+ }

        impl AnyRequest {
            /// Its [`Request::NAME`].
            pub fn name(&self) -> &'static str {
                match self { $( Self::$name(_) => $name::NAME, )+ }
            }

            /// Its [`Request::SCOPE`].
            pub fn scope(&self) -> Scope {
                match self { $( Self::$name(_) => $name::SCOPE, )+ }
            }

            pub fn encode(&self) -> Result<HttpRequest, ApiError> {
                match self { $( Self::$name(request) => HttpRequest::encode(request), )+ }
            }

            /// Reads the answer that a node sent to this request.
            pub fn decode_answer(&self, bytes: Bytes) -> Result<AnyAnswer, ApiError> {
                match self { $( Self::$name(request) => decode_answer(request, bytes), )+ }
            }
        }

        /// Shows every request of the list to a visitor.
        pub fn visit_requests(visitor: &mut impl RequestVisitor) {
            $( visitor.visit::<$name>(); )+
        }
    };
}

pub(super) use requests;
