//! The macro behind the table of [`endpoints`](crate::endpoints), and the types that it expands to.

use crate::credentials::AccessRole;
use crate::work_owner::WorkOwner;
#[cfg(feature = "schema")]
use schemars::{Schema, SchemaGenerator};
use serde::Serialize;
use serde::de::DeserializeOwned;
use std::marker::PhantomData;
use ureq::http::{Method, StatusCode};

/// Produces a type's schema, and adds the schemas that it refers to to the generator.
#[cfg(feature = "schema")]
pub type SchemaOf = fn(&mut SchemaGenerator) -> Schema;

/// One row of the table, as data.
pub struct Operation {
    /// The endpoint's name, which is also its OpenAPI `operationId`.
    pub id: &'static str,
    /// The HTTP method.
    pub method: Method,
    /// The path, with its parameters in braces.
    pub path: &'static str,
    /// The least role that may call it; `None` if anyone may.
    pub role: Option<AccessRole>,
    /// Whether only peers may call it, with their own tokens. `role` does not apply then.
    pub is_for_peers: bool,
    /// The lines of its doc comment: the summary, then any details.
    pub doc: &'static [&'static str],
    /// The path's parameters, each with its description.
    pub parameters: &'static [(&'static str, &'static str)],
    /// The query's schema.
    #[cfg(feature = "schema")]
    pub query: Option<SchemaOf>,
    /// The body's schema.
    #[cfg(feature = "schema")]
    pub body: Option<SchemaOf>,
    /// The response's schema.
    #[cfg(feature = "schema")]
    pub response: SchemaOf,
    /// The statuses of success, each with its description.
    pub successes: &'static [(u16, &'static str)],
    /// The statuses of failure that differ from the usual ones.
    pub failures: &'static [(u16, &'static str)],
}

/// An endpoint. A value is one parsed request to it.
pub trait Endpoint: Sized + Send + 'static {
    /// Its row of the table.
    const OPERATION: Operation;
    /// Its path.
    const PATH: &str;
    /// The body of a successful response.
    type Response: Serialize;
    /// A handler's result: the response, with its status if the table lists several.
    type Output: Output<Self::Response>;

    /// Parses the path, the query and the body, in this order.
    ///
    /// # Errors
    /// The parser's first error.
    fn parse<P: Parser>(parser: &mut P) -> Result<Self, P::Error>;
}

/// A server's access to the parts of a request.
pub trait Parser {
    /// Why a part is invalid.
    type Error;
    /// The next parameter of the path.
    fn parameter(&mut self) -> String;
    /// The query.
    fn query<T: DeserializeOwned>(&self) -> Result<T, Self::Error>;
    /// The body.
    fn body<T: DeserializeOwned>(&self) -> Result<T, Self::Error>;
}

/// A response of type `T`, with or without a status.
pub trait Output<T> {
    /// The status, if the handler chose one, and the response.
    fn split(self) -> (Option<StatusCode>, T);
}

impl<T> Output<T> for T {
    fn split(self) -> (Option<StatusCode>, T) {
        (None, self)
    }
}

impl<T> Output<T> for (StatusCode, T) {
    fn split(self) -> (Option<StatusCode>, T) {
        (Some(self.0), self.1)
    }
}

/// A client's request, whose response is a `T`.
#[derive(Debug)]
pub struct Request<T> {
    /// The HTTP method.
    pub method: Method,
    /// The path and the query, percent-encoded.
    pub path: String,
    /// The body, as JSON.
    pub body: Option<String>,
    /// The value of [`crate::OWNER_HEADER`].
    pub(crate) owner: Option<String>,
    response: PhantomData<fn() -> T>,
}

impl<T> Request<T> {
    pub(crate) fn new(operation: Operation, parameters: &[&str]) -> Request<T> {
        let mut path = operation.path.to_owned();
        for ((name, _), value) in operation.parameters.iter().zip(parameters) {
            path = path.replace(&format!("{{{name}}}"), &segment(value));
        }
        Request {
            method: operation.method,
            path,
            body: None,
            owner: None,
            response: PhantomData,
        }
    }

    pub(crate) fn with_query(mut self, query: &impl Serialize) -> Request<T> {
        let query = serde_urlencoded::to_string(query).expect("a query is a flat struct");
        if !query.is_empty() {
            self.path = format!("{}?{}", self.path, query.replace('+', "%20"));
        }
        self
    }

    pub(crate) fn with_body(mut self, body: &impl Serialize) -> Request<T> {
        self.body = Some(serde_json::to_string(body).expect("a body's keys are strings"));
        self
    }

    /// Names the owner of the job or hold that this request creates. Its reason must be [`WorkOwner::reason`].
    #[must_use]
    pub fn owned_by(mut self, owner: &WorkOwner) -> Request<T> {
        self.owner = Some(owner.to_header());
        self
    }

    /// The same request, whose response keeps the fields that this version does not know.
    #[must_use]
    pub fn untyped(self) -> Request<serde_json::Value> {
        Request {
            method: self.method,
            path: self.path,
            body: self.body,
            owner: self.owner,
            response: PhantomData,
        }
    }
}

/// Percent-encodes one segment of a path. `.` and `..` are encoded too, so that they stay names.
#[must_use]
pub fn segment(name: &str) -> String {
    let encoded = name.bytes().map(|byte| match byte {
        b'a'..=b'z' | b'A'..=b'Z' | b'0'..=b'9' | b'-' | b'_' | b'~' => char::from(byte).into(),
        b'.' if name.len() > 2 => ".".to_owned(),
        _ => format!("%{byte:02X}"),
    });
    encoded.collect()
}

/// Expands the table. See [`endpoints`](crate::endpoints) for the syntax.
macro_rules! endpoints {
    (@role Anyone) => { None };
    (@role Peer) => { Some($crate::AccessRole::Admin) };
    (@peers Peer) => { true };
    (@peers $role:ident) => { false };
    (@role $role:ident) => { Some($crate::AccessRole::$role) };
    (@schema) => { None };
    (@schema $function:expr) => { Some($function) };
    (@output $response:ty, $status:literal) => { $response };
    (@output $response:ty $(, $status:literal)*) => { (ureq::http::StatusCode, $response) };
    ($(
        $(#[doc = $doc:literal])+
        $name:ident: $role:ident $method:ident $path:literal $(($($parameter:ident: $about:expr),+))?
            $(query($query:ty))? $(body($body:ty))?
            => $response:ty [$($success:literal $success_text:literal),*] $(or [$($failure:literal $failure_text:literal),+])?;
    )+) => {
        $(
            $(#[doc = $doc])+
            #[allow(non_camel_case_types, missing_docs, reason = "it has the names of the client's function")]
            pub struct $name {
                $($(pub $parameter: String,)+)?
                $(pub query: $query,)?
                $(pub body: $body,)?
            }

            $(#[doc = $doc])+
            #[must_use]
            pub fn $name($($($parameter: &str,)+)? $(query: &$query,)? $(body: &$body,)?) -> Request<$response> {
                Request::new($name::OPERATION, &[$($($parameter),+)?])
                    $(.with_query(query as &$query))?
                    $(.with_body(body as &$body))?
            }

            impl Endpoint for $name {
                const OPERATION: Operation = Operation {
                    id: stringify!($name),
                    method: ureq::http::Method::$method,
                    path: $path,
                    role: endpoints!(@role $role),
                    is_for_peers: endpoints!(@peers $role),
                    doc: &[$($doc),+],
                    parameters: &[$($((stringify!($parameter), $about)),+)?],
                    #[cfg(feature = "schema")]
                    query: endpoints!(@schema $(<$query as schemars::JsonSchema>::json_schema)?),
                    #[cfg(feature = "schema")]
                    body: endpoints!(@schema $(schemars::SchemaGenerator::subschema_for::<$body>)?),
                    #[cfg(feature = "schema")]
                    response: schemars::SchemaGenerator::subschema_for::<$response>,
                    successes: &[$(($success, $success_text)),*],
                    failures: &[$($(($failure, $failure_text)),+)?],
                };
                const PATH: &str = $path;
                type Response = $response;
                type Output = endpoints!(@output $response $(, $success)*);

                fn parse<P: Parser>(_parser: &mut P) -> Result<Self, P::Error> {
                    Ok($name {
                        $($($parameter: _parser.parameter(),)+)?
                        $(query: _parser.query::<$query>()?,)?
                        $(body: _parser.body::<$body>()?,)?
                    })
                }
            }
        )+

        /// All rows of the table.
        pub static OPERATIONS: &[Operation] = &[$($name::OPERATION),+];

        /// Calls `function::<Endpoint>()` for each endpoint, and returns the results as an array. `endpoints` must be in scope.
        #[macro_export]
        macro_rules! for_each_endpoint {
            ($function:ident) => { [$($function::<endpoints::$name>()),+] };
        }
    };
}

pub(crate) use endpoints;
