//! Makes the preview and the reduced version of a raster image. Both are JPEG files that hold nothing but pixels.

use std::io::Cursor;

use image::codecs::jpeg::JpegEncoder;
use image::imageops::FilterType;
use image::{DynamicImage, GenericImageView, ImageDecoder, ImageError, ImageFormat, ImageReader, Limits, Pixel, Rgba};
use warren_model::files::Manifest;

const FORMATS: [ImageFormat; 4] = [ImageFormat::Jpeg, ImageFormat::Png, ImageFormat::Gif, ImageFormat::WebP];
/// The length of the prefix that identifies each of the formats.
pub(super) const SIGNATURE_BYTES: u64 = 16;

/// An image above this limit or one of the next three is not decoded, and becomes an ordinary attachment.
pub(super) const MAX_FILE_BYTES: u64 = 32 << 20;
const MAX_DECODED_PIXELS: u64 = 25_000_000;
const MAX_DECODED_BYTES: u64 = 4 * MAX_DECODED_PIXELS;
const MAX_DECODED_EDGE: u32 = 32_768;
/// An image above this limit is refused, because it would exhaust the memory of its recipients' viewers.
const MAX_MEGAPIXELS: u64 = 250;

/// At 300 bit/s, each 100 bytes take 4 s.
const MAX_PREVIEW_BYTES: usize = 1400;
/// The preview has the first of these sizes at which it fits.
const PREVIEW_EDGES: [u32; 8] = [128, 112, 96, 80, 64, 48, 32, 16];
const PREVIEW_QUALITY: u8 = 35;
/// Peers refuse a larger one.
const MAX_REDUCED_BYTES: usize = 2 << 20;
const REDUCED_EDGE: u32 = 1280;
const REDUCED_QUALITY: u8 = 70;

/// An image that may be shown inline. It has only the variants that are at most half as large as the original.
pub(super) struct Picture {
    pub media_type: &'static str,
    /// The width and the height as displayed, after the EXIF orientation.
    pub dimensions: (u32, u32),
    pub preview: Option<Vec<u8>>,
    pub reduced: Option<Vec<u8>>,
}

/// Why an image is refused.
#[derive(Debug, thiserror::Error)]
pub(super) enum Defect {
    #[error("the image is damaged: save it again, or send it in a ZIP archive")]
    Damaged,
    #[error(
        "the image has {0} by {1} pixels, which exceeds the limit of {MAX_MEGAPIXELS} megapixels: scale it down, or \
         send it in a ZIP archive"
    )]
    Enormous(u32, u32),
}

/// Whether a browser may display the original.
pub(super) fn is_inline(manifest: &Manifest) -> bool {
    manifest.dimensions.is_some_and(is_decodable)
        && FORMATS.iter().any(|format| format.to_mime_type() == manifest.media_type)
}

fn is_decodable((width, height): (u32, u32)) -> bool {
    (1..=MAX_DECODED_PIXELS).contains(&(u64::from(width) * u64::from(height))) && width.max(height) <= MAX_DECODED_EDGE
}

/// The format that the first bytes of a file indicate.
pub(super) fn format(signature: &[u8]) -> Option<ImageFormat> {
    image::guess_format(signature).ok().filter(|format| FORMATS.contains(format))
}

/// Returns `None` for an image that is too large or too unusual to decode. Blocks.
pub(super) fn render(data: Vec<u8>, format: ImageFormat) -> Result<Option<Picture>, Defect> {
    let max_variant_bytes = data.len() / 2;
    // The WebP decoder ignores `Limits`. Only in the simple lossy format do the dimensions bound its allocations.
    let is_bounded = format != ImageFormat::WebP || data.get(12..16) == Some(b"VP8 ");
    let mut limits = Limits::default();
    limits.max_alloc = Some(MAX_DECODED_BYTES);
    let mut reader = ImageReader::with_format(Cursor::new(data), format);
    reader.limits(limits);
    let Some(decoder) = if_supported(reader.into_decoder())? else { return Ok(None) };
    let dimensions @ (width, height) = decoder.dimensions();
    if u64::from(width) * u64::from(height) > MAX_MEGAPIXELS * 1_000_000 {
        return Err(Defect::Enormous(width, height));
    }
    if !is_decodable(dimensions) || decoder.total_bytes() > MAX_DECODED_BYTES {
        return Ok(None);
    }
    let media_type = format.to_mime_type();
    if !is_bounded {
        return Ok(Some(Picture { media_type, dimensions, preview: None, reduced: None }));
    }
    if_supported(decode(decoder, media_type, max_variant_bytes))
}

fn if_supported<T>(result: Result<T, ImageError>) -> Result<Option<T>, Defect> {
    match result {
        Ok(value) => Ok(Some(value)),
        Err(ImageError::Unsupported(_) | ImageError::Limits(_)) => Ok(None),
        Err(_) => Err(Defect::Damaged),
    }
}

fn decode(mut decoder: impl ImageDecoder, media_type: &'static str, max_bytes: usize) -> Result<Picture, ImageError> {
    use image::metadata::Orientation::{Rotate90, Rotate90FlipH, Rotate270, Rotate270FlipH};
    let (width, height) = decoder.dimensions();
    let orientation = decoder.orientation()?;
    let is_sideways = matches!(orientation, Rotate90 | Rotate270 | Rotate90FlipH | Rotate270FlipH);
    let mut image = on_white(shrink(&DynamicImage::from_decoder(decoder)?, REDUCED_EDGE));
    image.apply_orientation(orientation);
    let reduced = encode(&image, REDUCED_QUALITY)?;
    Ok(Picture {
        media_type,
        dimensions: if is_sideways { (height, width) } else { (width, height) },
        preview: preview(&image)?.filter(|preview| preview.len() <= max_bytes),
        reduced: (reduced.len() <= max_bytes.min(MAX_REDUCED_BYTES)).then_some(reduced),
    })
}

fn preview(image: &DynamicImage) -> Result<Option<Vec<u8>>, ImageError> {
    let small = shrink(image, 2 * PREVIEW_EDGES[0]);
    for edge in PREVIEW_EDGES {
        let preview = encode(&shrink(&small, edge), PREVIEW_QUALITY)?;
        if preview.len() <= MAX_PREVIEW_BYTES {
            return Ok(Some(preview));
        }
    }
    Ok(None)
}

/// Fits an image into a square. The box filter needs no intermediate buffer, but garbles text at small factors.
fn shrink(image: &DynamicImage, edge: u32) -> DynamicImage {
    let (width, height) = image.dimensions();
    match width.max(height) {
        longer if longer <= edge => image.clone(),
        longer if longer < 2 * edge => image.resize(edge, edge, FilterType::Triangle),
        _ => image.thumbnail(edge, edge),
    }
}

/// JPEG has no transparency, and dropping the alpha channel would reveal the colours of erased pixels.
fn on_white(image: DynamicImage) -> DynamicImage {
    if !image.has_alpha() {
        return image;
    }
    let mut pixels = image.into_rgba8();
    for pixel in pixels.pixels_mut() {
        let foreground = std::mem::replace(pixel, Rgba([u8::MAX; 4]));
        pixel.blend(&foreground);
    }
    pixels.into()
}

fn encode(image: &DynamicImage, quality: u8) -> Result<Vec<u8>, ImageError> {
    let mut jpeg = Vec::new();
    JpegEncoder::new_with_quality(&mut jpeg, quality).encode_image(&image.to_rgb8())?;
    Ok(jpeg)
}
