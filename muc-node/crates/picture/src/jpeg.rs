//! Decodes a JPEG file at the smallest scale that still fills the reduced version.

use std::io::Cursor;

use image::RgbImage;
use image::metadata::Orientation;
use zune_jpeg::zune_core::colorspace::ColorSpace;
use zune_jpeg::zune_core::options::DecoderOptions;
use zune_jpeg::{JpegDecoder, JpegScale};

use super::{Decoded, MAX_DECODED_BYTES, REDUCED_EDGE, is_displayable};

/// The decoder holds each coefficient, and each sample before the colour conversion, as an `i16`.
const SAMPLE_BYTES: usize = 2;

/// Returns `None` if the file is damaged, or uses a feature that the decoder lacks.
pub(super) fn decode(data: &[u8]) -> Option<Decoded> {
    let options = DecoderOptions::default()
        .set_strict_mode(false)
        .set_max_width(usize::MAX)
        .set_max_height(usize::MAX)
        .jpeg_set_out_colorspace(ColorSpace::RGB);
    let mut decoder = JpegDecoder::new_with_options(Cursor::new(data), options);
    decoder.decode_headers().ok()?;
    let dimensions = to_u32(decoder.dimensions()?)?;
    let orientation = decoder.exif().and_then(|exif| Orientation::from_exif_chunk(exif));
    let mut decoded = Decoded {
        dimensions,
        orientation: orientation.unwrap_or(Orientation::NoTransforms),
        icc_profile: decoder.icc_profile(),
        pixels: None,
    };
    if !is_displayable(dimensions, true) {
        return Some(decoded);
    }
    let coefficient_bytes = coefficient_bytes(&mut decoder)?;
    let max_divisor = (dimensions.0.max(dimensions.1) / REDUCED_EDGE) as usize;
    let scales = [JpegScale::Eighth, JpegScale::Quarter, JpegScale::Half];
    if let Some(scale) = scales.into_iter().find(|scale| scale.denominator() <= max_divisor) {
        decoder.set_options(options.jpeg_set_scale(scale));
    }
    let output_bytes = decoder.output_buffer_size()? * (1 + SAMPLE_BYTES);
    if (coefficient_bytes + output_bytes) as u64 <= MAX_DECODED_BYTES {
        let (width, height) = to_u32(decoder.output_dimensions()?)?;
        decoded.pixels = Some(RgbImage::from_raw(width, height, decoder.decode().ok()?)?.into());
    }
    Some(decoded)
}

/// The scans of a progressive file each add to the whole image, so its coefficients stay in memory at the full scale.
fn coefficient_bytes(decoder: &mut JpegDecoder<Cursor<&[u8]>>) -> Option<usize> {
    if !decoder.buffers_all_coefficients()? {
        return Some(0);
    }
    Some(decoder.raw_output().layout()?.iter().map(|plane| plane.byte_size * SAMPLE_BYTES).sum())
}

fn to_u32((width, height): (usize, usize)) -> Option<(u32, u32)> {
    Some((width.try_into().ok()?, height.try_into().ok()?))
}
