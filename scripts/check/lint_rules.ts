/** A `deno lint` plugin with the project's own rules. */

/**
 * Maximum length of a function in lines. source_rules.ts limits the length of
 * files.
 */
const FUNCTION_LINES_MAX = 100;

/**
 * Test options that could hide a failure, each with advice on what to do
 * instead.
 */
const FORBIDDEN_TEST_OPTIONS = new Map([
  ["ignore", "declare what the test needs with testWith()"],
  ["retry", "fix the cause of the failure"],
  ["sanitizeExit", "run the code in a child process"],
  ["sanitizeOps", "fix the leak"],
  ["sanitizeResources", "fix the leak"],
]);
/** Matches the functions that accept test options. */
const TEST_FUNCTION_PATTERN = /^Deno\.test$|\.step$/;

/** Methods of a command that accept any option name, and their typed replacements. */
const UNTYPED_OPTION_METHODS = new Map([
  ["getOptionValue", "opts()"],
  ["getOptionValueSource", "optionSource()"],
  ["setOptionValue", "setOption()"],
  ["setOptionValueWithSource", "setOption()"],
]);

const plugin: Deno.lint.Plugin = {
  name: "proglog",
  rules: {
    "no-hidden-failure": {
      create(context) {
        const getText = (node: Deno.lint.Node): string =>
          context.sourceCode.getText(node);
        return {
          CallExpression({ callee, arguments: args }) {
            if (!TEST_FUNCTION_PATTERN.test(getText(callee))) return;
            const options = args.flatMap((arg) =>
              arg.type === "ObjectExpression" ? arg.properties : []
            );
            for (const node of options) {
              if (node.type !== "Property") continue;
              const name = getText(node.key);
              const hint = FORBIDDEN_TEST_OPTIONS.get(name);
              if (hint === undefined) continue;
              context.report({
                node,
                message: `Do not set "${name}": ${hint}`,
              });
            }
          },
        };
      },
    },
    "seeded-tests": {
      create(context) {
        if (!context.filename.includes("/tests/")) return {};
        return {
          ImportDeclaration(node) {
            if (!node.source.value.includes("fast-check")) return;
            if (context.filename.endsWith("/support/property.ts")) return;
            const message =
              "Import fc from tests/support/property.ts, which seeds it";
            context.report({ node, message });
          },
          MemberExpression(node) {
            const text = context.sourceCode.getText(node);
            if (!["Math.random", "crypto.getRandomValues"].includes(text)) {
              return;
            }
            const message = `${text} is not seeded: use tests/support/seed.ts`;
            context.report({ node, message });
          },
        };
      },
    },
    "typed-options": {
      create(context) {
        if (context.filename.includes("/tests/")) return {};
        return {
          CallExpression({ callee, arguments: [name] }) {
            if (callee.type !== "MemberExpression") return;
            if (name?.type !== "Literal") return;
            const method = context.sourceCode.getText(callee.property);
            const replacement = UNTYPED_OPTION_METHODS.get(method);
            if (replacement === undefined) return;
            context.report({
              node: name,
              message:
                `${method}() does not check the option name: use ${replacement}`,
            });
          },
        };
      },
    },
    "function-length": {
      create(context) {
        if (context.filename.includes("/tests/")) return {};
        const checkLength = (node: Deno.lint.Node): void => {
          const text = context.sourceCode.text.slice(...node.range);
          const lines = text.split("\n").length;
          if (lines <= FUNCTION_LINES_MAX) return;
          context.report({
            node,
            message:
              `The function has ${lines} lines; the limit is ${FUNCTION_LINES_MAX}`,
          });
        };
        return {
          FunctionDeclaration: checkLength,
          FunctionExpression: checkLength,
          ArrowFunctionExpression: checkLength,
        };
      },
    },
  },
};

export default plugin;
