// The ESLint rules for the repository's JavaScript and TypeScript. tests/scripts/lint-javascript applies them.
import js from "@eslint/js";
import { defineConfig } from "eslint/config";
import hooks from "eslint-plugin-react-hooks";
import typescript from "typescript-eslint";

export default defineConfig(
  js.configs.recommended,
  {
    rules: {
      // The TypeScript compiler reports undefined names, and knows the globals of each environment.
      "no-undef": "off",
      eqeqeq: "error",
      "no-shadow": "error",
      "no-var": "error",
      "prefer-const": "error",
    },
  },
  {
    files: ["**/*.ts", "**/*.tsx"],
    extends: [typescript.configs.strict, hooks.configs.flat.recommended],
    rules: {
      // These two protect the React Compiler's memoisation and React's concurrent rendering. Preact has neither.
      "react-hooks/immutability": "off",
      "react-hooks/refs": "off",
      "no-restricted-syntax": [
        "error",
        {
          selector: "[name=/^(dangerouslySetInnerHTML|innerHTML|outerHTML|insertAdjacentHTML)$/]",
          message: "Build DOM nodes, so that user text stays text.",
        },
      ],
    },
  },
);
