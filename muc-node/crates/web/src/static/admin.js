// The script of the administration pages, which also work without it.

export {};

// A reload must not send the form again, because a new link would replace the one that was just passed on.
history.replaceState(null, "", location.href);

const copy = document.getElementById("copy");
copy?.addEventListener("click", async () => {
  const link = /** @type {HTMLInputElement} */ (document.getElementById("link"));
  link.select();
  try {
    await navigator.clipboard.writeText(link.value);
    copy.textContent = "Copied";
  } catch {
    // The clipboard needs TLS and the browser's permission.
    copy.textContent = document.execCommand("copy") ? "Copied" : "Selected";
  }
});

document.addEventListener("submit", (event) => {
  const question = /** @type {HTMLFormElement} */ (event.target).dataset["confirm"];
  if (question && !confirm(question)) event.preventDefault();
});
