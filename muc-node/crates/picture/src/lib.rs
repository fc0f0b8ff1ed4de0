//! Makes the preview and the reduced version of a raster image. Both are JPEG files that hold nothing but sRGB pixels.
//!
//! The decoders are generic, so their code is compiled as part of their caller. This is a separate crate so that the
//! profile `quick` can optimise it.

mod jpeg;

use std::io::Cursor;

use image::codecs::jpeg::JpegEncoder;
use image::codecs::png::PngDecoder;
use image::imageops::FilterType;
use image::metadata::Orientation;
use image::{DynamicImage, GenericImageView, ImageDecoder, ImageError, ImageFormat, ImageReader, Limits, Pixel, Rgba};
use moxcms::{ColorProfile, Layout, TransformOptions};
use warren_model::files::Manifest;

const FORMATS: [ImageFormat; 4] = [ImageFormat::Jpeg, ImageFormat::Png, ImageFormat::Gif, ImageFormat::WebP];
/// The length of the prefix that identifies each of the formats.
pub const SIGNATURE_BYTES: u64 = 16;

/// An image above this limit or the next is an ordinary attachment.
pub const MAX_FILE_BYTES: u64 = 32 << 20;
const MAX_EDGE: u32 = 32_768;
/// A larger image is shown only if it has a reduced version.
const MAX_INLINE_PIXELS: u64 = 25_000_000;
/// An image whose decoding would take more memory gets no variants.
const MAX_DECODED_BYTES: u64 = 4 * MAX_INLINE_PIXELS;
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
pub struct Picture {
    pub media_type: &'static str,
    /// The width and the height as displayed, after the EXIF orientation.
    pub dimensions: (u32, u32),
    pub preview: Option<Vec<u8>>,
    pub reduced: Option<Vec<u8>>,
}

/// Why an image is refused.
#[derive(Debug, thiserror::Error)]
#[error(
    "the image has {0} by {1} pixels, which exceeds the limit of {MAX_MEGAPIXELS} megapixels: scale it down, or send \
     it in a ZIP archive"
)]
pub struct Enormous(u32, u32);

/// What a decoder has read.
struct Decoded {
    /// The width and the height as stored.
    dimensions: (u32, u32),
    orientation: Orientation,
    icc_profile: Option<Vec<u8>>,
    /// At any scale. `None` if decoding would exceed a limit.
    pixels: Option<DynamicImage>,
}

/// Whether a browser may display the original.
pub fn is_inline(manifest: &Manifest) -> bool {
    manifest.dimensions.is_some_and(|dimensions| is_displayable(dimensions, manifest.reduced.is_some()))
        && manifest.original.size <= MAX_FILE_BYTES
        && FORMATS.iter().any(|format| format.to_mime_type() == manifest.media_type)
}

fn is_displayable(dimensions @ (width, height): (u32, u32), has_reduced: bool) -> bool {
    let max_pixels = if has_reduced { MAX_MEGAPIXELS * 1_000_000 } else { MAX_INLINE_PIXELS };
    (1..=max_pixels).contains(&area(dimensions)) && width.max(height) <= MAX_EDGE
}

fn area((width, height): (u32, u32)) -> u64 {
    u64::from(width) * u64::from(height)
}

/// The format that the first bytes of a file indicate.
pub fn format(signature: &[u8]) -> Option<ImageFormat> {
    image::guess_format(signature).ok().filter(|format| FORMATS.contains(format))
}

/// Returns `None` for an image that is damaged, too large or too unusual to show. Blocks.
pub fn render(data: &[u8], format: ImageFormat) -> Result<Option<Picture>, Enormous> {
    use Orientation::{Rotate90, Rotate90FlipH, Rotate270, Rotate270FlipH};
    let decoded = if format == ImageFormat::Jpeg { jpeg::decode(data) } else { decode(data, format).ok() };
    let Some(Decoded { dimensions: (width, height), orientation, icc_profile, pixels }) = decoded else {
        return Ok(None);
    };
    if area((width, height)) > MAX_MEGAPIXELS * 1_000_000 {
        return Err(Enormous(width, height));
    }
    let is_sideways = matches!(orientation, Rotate90 | Rotate270 | Rotate90FlipH | Rotate270FlipH);
    let dimensions = if is_sideways { (height, width) } else { (width, height) };
    let mut picture = Picture { media_type: format.to_mime_type(), dimensions, preview: None, reduced: None };
    if let Some(pixels) = pixels {
        let mut image = on_white(shrink(&pixels, REDUCED_EDGE));
        if let Some(converted) = icc_profile.and_then(|profile| to_srgb(&image, &profile)) {
            image = converted;
        }
        image.apply_orientation(orientation);
        let max_bytes = MAX_REDUCED_BYTES.min(data.len() / 2);
        picture.preview = preview(&image).ok().flatten().filter(|preview| preview.len() <= max_bytes);
        // Clients show the reduced version in place of the original, so it would hide an animation.
        if !may_be_animated(data, format) {
            picture.reduced = encode(&image, REDUCED_QUALITY).ok().filter(|reduced| reduced.len() <= max_bytes);
        }
    }
    Ok(is_displayable(dimensions, picture.reduced.is_some()).then_some(picture))
}

fn limits() -> Limits {
    let mut limits = Limits::default();
    limits.max_alloc = Some(MAX_DECODED_BYTES);
    limits
}

/// Decodes the first frame at its full size.
fn decode(data: &[u8], format: ImageFormat) -> Result<Decoded, ImageError> {
    let mut reader = ImageReader::with_format(Cursor::new(data), format);
    reader.limits(limits());
    let mut decoder = reader.into_decoder()?;
    let dimensions = decoder.dimensions();
    // The WebP decoder ignores `Limits`. Only in the simple lossy format do the dimensions bound its allocations.
    let is_bounded = format != ImageFormat::WebP || data.get(12..16) == Some(b"VP8 ");
    if !is_bounded || !is_displayable(dimensions, false) || decoder.total_bytes() > MAX_DECODED_BYTES {
        return Ok(Decoded { dimensions, orientation: Orientation::NoTransforms, icc_profile: None, pixels: None });
    }
    let orientation = decoder.orientation()?;
    let icc_profile = decoder.icc_profile().unwrap_or_default();
    Ok(Decoded { dimensions, orientation, icc_profile, pixels: Some(DynamicImage::from_decoder(decoder)?) })
}

/// The header of a GIF does not tell whether a second frame follows. An animated WebP is never decoded.
fn may_be_animated(data: &[u8], format: ImageFormat) -> bool {
    let is_apng = || PngDecoder::with_limits(Cursor::new(data), limits())?.is_apng();
    format == ImageFormat::Gif || format == ImageFormat::Png && is_apng().unwrap_or(false)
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

/// Phones take photos in Display P3, whose values look dull as sRGB. Returns `None` for a damaged or non-RGB profile.
fn to_srgb(image: &DynamicImage, icc_profile: &[u8]) -> Option<DynamicImage> {
    let profile = ColorProfile::new_from_slice(icc_profile).ok()?;
    let options = TransformOptions::default();
    let transform = profile.create_transform_8bit(Layout::Rgb, &ColorProfile::new_srgb(), Layout::Rgb, options).ok()?;
    let source = image.to_rgb8();
    let mut converted = source.clone();
    transform.transform(&source, &mut converted).ok()?;
    Some(converted.into())
}

fn encode(image: &DynamicImage, quality: u8) -> Result<Vec<u8>, ImageError> {
    let mut jpeg = Vec::new();
    JpegEncoder::new_with_quality(&mut jpeg, quality).encode_image(&image.to_rgb8())?;
    Ok(jpeg)
}
