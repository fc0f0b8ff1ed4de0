// The ESLint rules for the repository's JavaScript and TypeScript. tests/scripts/lint-javascript applies them.
import js from "@eslint/js";
import hooks from "eslint-plugin-react-hooks";
import typescript from "typescript-eslint";

export default [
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
  ...typescript.config({
    files: ["**/*.ts", "**/*.tsx"],
    extends: [typescript.configs.strict, hooks.configs["recommended-latest"]],
    rules: {
      "no-restricted-syntax": [
        "error",
        {
          selector: "[name=/^(dangerouslySetInnerHTML|innerHTML|outerHTML|insertAdjacentHTML)$/]",
          message: "Build DOM nodes, so that user text stays text.",
        },
      ],
    },
  }),
];
