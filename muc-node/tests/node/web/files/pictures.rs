//! Previews and reduced versions, and images that cannot have them.

use std::io::Cursor;

use anyhow::Result;
use image::codecs::gif::GifEncoder;
use image::codecs::jpeg::JpegEncoder;
use image::codecs::png::PngEncoder;
use image::{DynamicImage, Frame, GrayImage, ImageEncoder, ImageFormat, RgbImage, RgbaImage};
use serde_json::json;
use warren_testkit::direct::files::{self, noise, photograph};

use super::{Site, assert_refused};

const LOCATION: &[u8] = b"51.75N 1.26W";

/// Adds an EXIF segment with [`LOCATION`], which says that the image must be turned clockwise.
fn taken_sideways(jpeg: &[u8]) -> Vec<u8> {
    let exif = [b"Exif\0\0MM\0\x2a\0\0\0\x08\0\x01\x01\x12\0\x03\0\0\0\x01\0\x06\0\0\0\0\0\0", LOCATION].concat();
    let length = u16::try_from(exif.len() + 2).unwrap().to_be_bytes();
    [&jpeg[..2], b"\xff\xe1", &length, &exif, &jpeg[2..]].concat()
}

/// A small JPEG file whose header claims a square of `edge` pixels.
fn claiming(edge: u16) -> Vec<u8> {
    let mut jpeg = photograph(16, 16);
    let frame = jpeg.windows(2).position(|marker| marker == b"\xff\xc0").unwrap();
    jpeg[frame + 5..frame + 9].copy_from_slice(&edge.to_be_bytes().repeat(2));
    jpeg
}

/// Random colours, all of them fully transparent.
fn erased(format: ImageFormat) -> Vec<u8> {
    let mut pixels = RgbaImage::from_raw(64, 48, noise(64 * 48 * 4, 1)).unwrap();
    pixels.pixels_mut().for_each(|pixel| pixel[3] = 0);
    let mut encoded = Cursor::new(Vec::new());
    DynamicImage::from(pixels).write_to(&mut encoded, format).unwrap();
    encoded.into_inner()
}

async fn variant(url: &str, name: &str) -> Result<(Vec<u8>, RgbImage)> {
    let response = files::get(&format!("{url}?variant={name}")).await?;
    assert_eq!((response.status, response.header("content-type")), (200, "image/jpeg"));
    let pixels = image::load_from_memory(&response.body)?.into_rgb8();
    Ok((response.body, pixels))
}

#[tokio::test]
async fn variants_of_a_photograph_are_small_upright_and_without_metadata() -> Result<()> {
    let mut site = Site::start("").await?;
    let photo = taken_sideways(&photograph(1600, 400));
    let url = site.alice.upload("deck.jpg", &photo).await?;
    assert!(files::get(&url).await?.body == photo);
    let status = files::get(&format!("{url}?status")).await?.json()?;
    assert_eq!(json!([status["width"], status["height"], status["image"]]), json!([400, 1600, true]));
    for (name, max_bytes, min_height) in [("preview", 1400, 64), ("reduced", photo.len() / 2, 1280)] {
        let (jpeg, pixels) = variant(&url, name).await?;
        assert!(jpeg.len() <= max_bytes && pixels.height() >= min_height, "{name}: {} bytes", jpeg.len());
        assert_eq!(status["variants"][name]["size"], jpeg.len());
        assert!(!jpeg.windows(LOCATION.len()).any(|window| window == LOCATION));
        // Red increases from left to right in the stored pixels.
        assert!(pixels[(0, 0)][0] < 80 && pixels[(0, pixels.height() - 1)][0] > 160, "{name} is not upright");
    }
    Ok(())
}

#[tokio::test]
async fn variants_keep_the_colours_of_a_wide_gamut() -> Result<()> {
    let mut site = Site::start("").await?;
    let mut pixels = RgbImage::from_raw(400, 300, noise(400 * 300 * 3, 1)).unwrap();
    pixels.enumerate_pixels_mut().filter(|(x, ..)| *x < 200).for_each(|(.., pixel)| pixel.0 = [218, 58, 43]);
    let profile = moxcms::ColorProfile::new_display_p3().encode()?;
    let (mut jpeg, mut png) = (Vec::new(), Vec::new());
    let mut encoders = (JpegEncoder::new_with_quality(&mut jpeg, 100), PngEncoder::new(&mut png));
    encoders.0.set_icc_profile(profile.clone())?;
    encoders.1.set_icc_profile(profile)?;
    pixels.write_with_encoder(encoders.0)?;
    pixels.write_with_encoder(encoders.1)?;
    for photo in [jpeg, png] {
        let (_, reduced) = variant(&site.alice.upload("flag", &photo).await?, "reduced").await?;
        let red = reduced[(50, 50)].0;
        assert!(red.iter().zip([237, 32, 24]).all(|(value, expected)| value.abs_diff(expected) < 6), "{red:?}");
    }
    Ok(())
}

#[tokio::test]
async fn content_decides_the_type_of_an_image() -> Result<()> {
    let mut site = Site::start("").await?;
    for format in [ImageFormat::Png, ImageFormat::Gif, ImageFormat::WebP] {
        let (_, url) = site.put("text/html", &erased(format)).await?;
        let response = files::get(&url).await?;
        assert_eq!(response.header("content-type"), format.to_mime_type());
        assert!(response.header("content-disposition").starts_with("inline;"));
    }
    Ok(())
}

#[tokio::test]
async fn preview_does_not_reveal_transparent_pixels() -> Result<()> {
    let mut site = Site::start("").await?;
    let url = site.alice.upload("erased.png", &erased(ImageFormat::Png)).await?;
    let (_, pixels) = variant(&url, "preview").await?;
    assert!(pixels.iter().all(|channel| *channel > 250));
    Ok(())
}

#[tokio::test]
async fn enormous_image_is_refused_and_leaves_nothing() -> Result<()> {
    let mut site = Site::start("").await?;
    assert_refused(&site.put("image/jpeg", &claiming(65_000)).await?.0, 422, "65000 by 65000 pixels");
    assert!(site.is_empty());
    Ok(())
}

#[tokio::test]
async fn photograph_of_48_megapixels_gets_its_variants_within_100_megabytes() -> Result<()> {
    let mut site = Site::start("").await?;
    let status = format!("/proc/{}/status", site.node.pid());
    let peak_kib = || -> u64 {
        let text = std::fs::read_to_string(&status).unwrap();
        text.split("VmHWM:").nth(1).unwrap().split_whitespace().next().unwrap().parse().unwrap()
    };
    let before = peak_kib();
    // The decoder fills in the missing blocks, which spares the test the encoding of so many pixels.
    let photo = [claiming(6930), noise(1 << 20, 1)].concat();
    let mut progressive = claiming(5000);
    let frame = progressive.windows(2).position(|marker| marker == b"\xff\xc0").unwrap();
    progressive[frame + 1] = 0xc2;
    let url = site.alice.upload("deck.jpg", &photo).await?;
    assert_eq!(variant(&url, "reduced").await?.1.dimensions(), (1280, 1280));
    variant(&url, "preview").await?;
    assert_eq!(files::get(&format!("{url}?status")).await?.json()?["image"], true);

    // Its coefficients alone would take 150 MB, so readers get the original.
    let url = site.alice.upload("scan.jpg", &progressive).await?;
    assert_eq!(files::get(&format!("{url}?status")).await?.json()?["image"], true);
    assert!(peak_kib() - before < 100_000, "from {before} KiB to {} KiB", peak_kib());
    Ok(())
}

#[tokio::test]
async fn animation_gets_a_preview_but_no_still_that_would_replace_it() -> Result<()> {
    let mut site = Site::start("").await?;
    let frame = |seed| {
        let grey = GrayImage::from_raw(64, 48, noise(64 * 48, seed)).unwrap();
        Frame::new(DynamicImage::from(grey).into_rgba8())
    };
    let mut gif = Vec::new();
    GifEncoder::new(&mut gif).encode_frames((1..5).map(frame))?;
    let url = site.alice.upload("wave.gif", &gif).await?;
    let status = files::get(&format!("{url}?status")).await?.json()?;
    let variants = &status["variants"];
    assert!(status["image"] == true && variants["preview"].is_object() && variants["reduced"].is_null(), "{status}");
    Ok(())
}

#[tokio::test]
async fn file_that_is_not_decoded_becomes_an_attachment() -> Result<()> {
    let mut site = Site::start("").await?;
    let png = erased(ImageFormat::Png);
    for (media_type, content) in [
        ("image/jpeg", claiming(15_000)),
        ("text/plain", b"GIF89a is a format".to_vec()),
        ("image/png", png[..png.len() / 2].to_vec()),
        ("image/jpeg", photograph(16, 16)[..100].to_vec()),
    ] {
        let (stored, url) = site.put(media_type, &content).await?;
        assert_eq!(stored.status, 201, "{}", stored.text());
        let response = files::get(&url).await?;
        assert_eq!(response.body, content);
        assert!(response.header("content-disposition").starts_with("attachment;"));
        assert_eq!(files::get(&format!("{url}?variant=preview")).await?.status, 404);
    }
    Ok(())
}
