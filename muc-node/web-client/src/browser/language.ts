// Loads the translation for the browser's language. English is part of the main script.
import { translate } from "../text/catalogue";
import type { Texts } from "../text/languages/en";

/** The URL of each language's script. The build defines this constant. */
declare const TRANSLATIONS: Record<string, string>;

export const language =
  navigator.languages.map((tag) => tag.replace(/-.*/, "")).find((code) => code === "en" || code in TRANSLATIONS) ??
  "en";

export async function loadTranslation() {
  const url = TRANSLATIONS[language];
  if (!url) return;
  try {
    translate(((await import(url)) as { default: Texts }).default);
    document.documentElement.lang = language;
  } catch (error) {
    console.warn("cannot load the translation", error);
  }
}
