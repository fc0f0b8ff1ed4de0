// The script of the account page.

export {};

const AVATAR_PIXELS = 128;
const JPEG_QUALITY = 0.85;

// Browsers obey the response's `Clear-Site-Data` only over TLS.
document.getElementById("logout")?.addEventListener("submit", () => {
  localStorage.clear();
  sessionStorage.clear();
});

/**
 * Crops and scales the chosen picture in the browser, so that the node needs no image decoder. This also drops the
 * picture's metadata, such as its location.
 * @param {File} file
 */
async function toJpegBase64(file) {
  const image = await createImageBitmap(file);
  const side = Math.min(image.width, image.height);
  const canvas = Object.assign(document.createElement("canvas"), { width: AVATAR_PIXELS, height: AVATAR_PIXELS });
  const context = /** @type {CanvasRenderingContext2D} */ (canvas.getContext("2d"));
  // JPEG has no transparency.
  context.fillStyle = "white";
  context.fillRect(0, 0, AVATAR_PIXELS, AVATAR_PIXELS);
  context.imageSmoothingQuality = "high";
  context.drawImage(image, (image.width - side) / 2, (image.height - side) / 2, side, side, 0, 0, AVATAR_PIXELS, AVATAR_PIXELS);
  return canvas.toDataURL("image/jpeg", JPEG_QUALITY).replace(/^.*,/, "");
}

const picker = /** @type {HTMLInputElement} */ (document.getElementById("avatar-file"));
const field = /** @type {HTMLInputElement} */ (document.getElementById("avatar-data"));

document.getElementById("choose-avatar")?.addEventListener("click", () => picker.click());
picker.addEventListener("change", async () => {
  const file = picker.files?.[0];
  if (!file) return;
  try {
    field.value = await toJpegBase64(file);
    field.form?.submit();
    // The button that removes the picture submits the same form, also after the user has navigated back.
    field.value = "";
  } catch {
    const error = document.getElementById("avatar-error");
    error?.setAttribute("role", "alert");
    error?.removeAttribute("hidden");
  }
});
