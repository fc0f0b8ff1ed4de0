//! Reads request bodies and forms, within limits of size and time.

use std::future::ready;
use std::time::Duration;

use axum::body::{Body, Bytes, HttpBody};
use axum::extract::{FromRequest, Request};
use axum::http::StatusCode;
use futures::TryStreamExt;
use http_body_util::{BodyExt, LengthLimitError, Limited};
use serde::de::DeserializeOwned;
use tokio::time::timeout;

use crate::response::Refusal;

const BODY_TIMEOUT: Duration = Duration::from_secs(10);
const MAX_FORM_BYTES: usize = 8 << 10;

/// Reads the whole body.
pub(super) async fn read_body(body: Body, max_bytes: usize) -> Result<Bytes, Refusal> {
    let too_large =
        || Refusal::new(StatusCode::PAYLOAD_TOO_LARGE, format!("the body exceeds the limit of {max_bytes} bytes"));
    if body.size_hint().lower() > max_bytes as u64 {
        return Err(too_large());
    }
    // `collect` would hold the body twice.
    let buffer = Vec::with_capacity(usize::try_from(body.size_hint().lower()).unwrap_or_default());
    let read = Limited::new(body, max_bytes).into_data_stream().try_fold(buffer, |mut buffer, chunk| {
        buffer.extend_from_slice(&chunk);
        ready(Ok(buffer))
    });
    match timeout(BODY_TIMEOUT, read).await {
        Ok(Ok(body)) => Ok(body.into()),
        Ok(Err(error)) if error.is::<LengthLimitError>() => Err(too_large()),
        Ok(Err(error)) => Err(Refusal::new(StatusCode::BAD_REQUEST, format!("cannot read the body: {error}"))),
        Err(_) => Err(Refusal::new(
            StatusCode::REQUEST_TIMEOUT,
            format!("the body did not arrive within {} s", BODY_TIMEOUT.as_secs()),
        )),
    }
}

/// An [`axum::Form`] that must arrive in time, and whose errors are shown as pages.
pub(super) struct Form<T, const MAX_BYTES: usize = MAX_FORM_BYTES>(pub T);

impl<T: DeserializeOwned, const MAX_BYTES: usize> FromRequest<()> for Form<T, MAX_BYTES> {
    type Rejection = Refusal;

    async fn from_request(request: Request, state: &()) -> Result<Self, Refusal> {
        let (parts, body) = request.into_parts();
        let request = Request::from_parts(parts, read_body(body, MAX_BYTES).await?.into());
        match axum::Form::from_request(request, state).await {
            Ok(axum::Form(form)) => Ok(Self(form)),
            Err(error) => Err(Refusal::new(StatusCode::BAD_REQUEST, format!("the form is malformed: {error}"))),
        }
    }
}
