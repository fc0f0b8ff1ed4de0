// Loads the translation for the browser's language. English is part of the main script.
import { translate } from "../text/catalogue";
import { setLocale } from "../text/format";
import type { Texts } from "../text/languages/en";

/** The URL of each language's script. The build defines this constant. */
declare const TRANSLATIONS: Record<string, string>;

const languageOf = (tag: string) => tag.replace(/-.*/, "");
const locale = navigator.languages.find((tag) => languageOf(tag) === "en" || languageOf(tag) in TRANSLATIONS) ?? "en";
export const language = languageOf(locale);

export async function loadTranslation() {
  const url = TRANSLATIONS[language];
  if (!url) return;
  try {
    translate(((await import(url)) as { default: Texts }).default);
    document.documentElement.lang = language;
    setLocale(locale);
  } catch (error) {
    console.warn("cannot load the translation", error);
  }
}
