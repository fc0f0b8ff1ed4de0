// Builds the web client.
//
//   node build.js [DIRECTORY]
import fs from "node:fs";
import path from "node:path";
import zlib from "node:zlib";
import { build } from "esbuild";
import { gemoji, nameToEmoji } from "gemoji";
import { minify } from "terser";

const source = import.meta.dirname;
const output = path.resolve(process.argv[2] ?? path.join(source, "dist"));
process.chdir(source);

/**
 * Writes a file and the compressed copies that the node serves.
 * @param {string} name
 * @param {string} text
 */
function emit(name, text) {
  const file = path.resolve(output, name);
  fs.mkdirSync(path.dirname(file), { recursive: true });
  fs.writeFileSync(file, text);
  fs.writeFileSync(`${file}.gz`, zlib.gzipSync(text, { level: 9 }));
  fs.writeFileSync(`${file}.br`, zlib.brotliCompressSync(text));
}

/** @param {string} directory The directory of an npm package. */
function licence(directory) {
  const manifest = JSON.parse(fs.readFileSync(`${directory}/package.json`, "utf8"));
  const file = fs.readdirSync(directory).find((name) => /^licen[cs]e/i.test(name));
  const text = file ? fs.readFileSync(`${directory}/${file}`, "utf8") : `Licence: ${manifest.license}\n`;
  return `${manifest.name} ${manifest.version}\n\n${text}`;
}

/**
 * Provides GitHub's names of emoji as a file. Unicode's names are added, because Slack uses many of them.
 * @type {import("esbuild").Plugin}
 */
const emojiNames = {
  name: "emoji-names",
  setup({ onResolve, onLoad }) {
    const described = gemoji.map(({ emoji, description }) => [description.replaceAll(" ", "_"), emoji]);
    const names = { ...Object.fromEntries(described.filter(([name = ""]) => /^[a-z_]+$/.test(name))), ...nameToEmoji };
    const filter = /gemoji\/names\.json$/;
    onResolve({ filter }, () => ({ path: path.join(source, "node_modules/gemoji/names.json") }));
    onLoad({ filter }, () => ({ contents: JSON.stringify(names), loader: "file" }));
  },
};

const TEXT_DEFINITION = /(?<=^ {2})\w+(?=:)/gm;
const textKeys = fs.readFileSync("src/text/languages/en.ts", "utf8").match(TEXT_DEFINITION) ?? [];
const shortKeys = new Map([...new Set(textKeys)].map((key, index) => [key, `$${index.toString(36)}`]));
const shorten = (/** @type {string} */ key) => shortKeys.get(key) ?? key;

/**
 * Shortens the keys of the texts, in the languages and in each `t.key`, which keeps a first visit within its limit.
 * esbuild's `mangleProps` would also rename the properties of other objects, such as `name` and `send`.
 * @type {import("esbuild").Plugin}
 */
const shortTextKeys = {
  name: "short-text-keys",
  setup({ onLoad }) {
    onLoad({ filter: /\.tsx?$/ }, ({ path: file }) => {
      const pattern = path.basename(path.dirname(file)) === "languages" ? TEXT_DEFINITION : /(?<=\bt\.)\w+/g;
      return { contents: fs.readFileSync(file, "utf8").replace(pattern, shorten), loader: "default" };
    });
  },
};

const common = /** @type {const} */ ({
  absWorkingDir: source,
  bundle: true,
  minify: true,
  write: false,
  charset: "utf8",
  target: "es2022",
});
const assets = /** @type {const} */ ({
  ...common,
  entryNames: "[name]-[hash]",
  outdir: path.join(output, "assets"),
  publicPath: "/client/assets",
  format: "esm",
});
const urlOf = (/** @type {{path: string}} */ file) => `${assets.publicPath}/${path.basename(file.path)}`;

const languages = await build({ ...assets, entryPoints: ["src/text/languages/*.ts"], plugins: [shortTextKeys] });
/** @type {Record<string, string>} */
const translationUrls = {};
/** @type {Record<string, unknown>} */
const alertTexts = {};
for (const file of languages.outputFiles) {
  const [language = ""] = path.basename(file.path).split("-");
  alertTexts[language] = (await import(`data:text/javascript,${encodeURIComponent(file.text)}`)).default[
    shorten("alerts")
  ];
  // English is part of the main script.
  if (language === "en") continue;
  translationUrls[language] = urlOf(file);
  emit(file.path, file.text);
}
const TRANSLATIONS = JSON.stringify(translationUrls);

const onDemand = await build({
  ...assets,
  entryPoints: { location: "src/location/remove.ts", emoji: "src/text/emoji-search.ts" },
  metafile: true,
});
for (const file of onDemand.outputFiles) emit(file.path, file.text);
const SCRIPTS = JSON.stringify(
  Object.fromEntries(onDemand.outputFiles.map((file) => [path.basename(file.path).split("-")[0], urlOf(file)])),
);

const page = await build({
  ...assets,
  entryPoints: ["src/main.tsx", "src/styles/main.css"],
  loader: { ".json": "file" },
  define: { TRANSLATIONS, SCRIPTS },
  plugins: [emojiNames, shortTextKeys],
  // These equivalents of xmpp.js's dependencies are smaller, which keeps a first visit within its limit.
  alias: { events: "eventemitter3", "ltx/lib": "ltx/src" },
  metafile: true,
});
for (const { path: file, text } of page.outputFiles) {
  // Terser saves another 4 % after esbuild, which keeps a first visit within its limit.
  emit(file, file.endsWith(".js") ? ((await minify(text, { module: true })).code ?? "") : text);
}

const urls = page.outputFiles.map(urlOf);
const script = urls.find((url) => url.endsWith(".js"));
const styles = urls.find((url) => url.endsWith(".css"));
if (!script || !styles) throw new Error("esbuild produced no script or no style sheet");
const fallback = await build({ ...assets, entryPoints: ["src/browser/unsupported.js"] });
for (const file of fallback.outputFiles) emit(file.path, file.text);
const [unsupported = ""] = fallback.outputFiles.map(urlOf);
const template = fs.readFileSync("src/index.html", "utf8");
emit(
  "index.html",
  template.replace("{script}", script).replace("{styles}", styles).replace("{unsupported}", unsupported),
);
emit("manifest.webmanifest", fs.readFileSync("src/manifest.webmanifest", "utf8"));

const worker = await build({
  ...common,
  entryPoints: ["worker/sw.ts"],
  outdir: output,
  define: {
    ASSETS: JSON.stringify([script, styles, unsupported]),
    TRANSLATIONS,
    ALERT_TEXTS: JSON.stringify(alertTexts),
  },
});
for (const file of worker.outputFiles) emit(file.path, file.text);

const packages = Object.keys({ ...page.metafile.inputs, ...onDemand.metafile.inputs }).flatMap(
  (input) => input.match(/^.*node_modules\/(?:@[^/]+\/)?[^/]+/) ?? [],
);
emit("LICENSES.txt", [...new Set(packages)].sort().map(licence).join("\n---\n\n"));
