/**
 * A lint plugin that finds the places where a mutant can be generated. It is a
 * plugin only because the linter is the TypeScript parser that Deno includes.
 * The message of each diagnostic is a `SiteRange` as JSON.
 */

/** The positions of a mutation site in its file, in UTF-16 code units. */
export type SiteRange =
  /** The condition of an `if` that leaves its block, or a call of a check. */
  | { readonly kind: "guard" | "check"; readonly range: Deno.lint.Range }
  | {
    readonly kind: "comparison";
    readonly range: Deno.lint.Range;
    /** The position of the operator. */
    readonly operatorStart: number;
    readonly operator: string;
  };

const EXITS = /^(Return|Throw|Break|Continue)Statement$/;
const CHECK_CALL =
  /^(await )?([\w#]+\.)*#?(check|authorize|require|validate|verify)\w*\(/;
const FAILURE_CALL = /^(this\.#)?fail\(/;
/** Assertions detect bugs, so no input can trip them. */
const ASSERTION_CALL = /^assert\w*\(/;

const plugin: Deno.lint.Plugin = {
  name: "mutants",
  rules: {
    site: {
      create(context) {
        const { sourceCode } = context;
        const report = (node: Deno.lint.Node, site: SiteRange): void =>
          context.report({ node, message: JSON.stringify(site) });
        const isExit = (node: Deno.lint.Statement | undefined): boolean =>
          node?.type === "BlockStatement"
            ? isExit(node.body.at(-1))
            : node !== undefined &&
              (EXITS.test(node.type) ||
                FAILURE_CALL.test(sourceCode.getText(node)));
        const isAsserted = (node: Deno.lint.Node): boolean =>
          sourceCode.getAncestors(node).some((parent) =>
            parent.type === "CallExpression" &&
            ASSERTION_CALL.test(sourceCode.getText(parent))
          );
        return {
          IfStatement({ test, consequent, alternate }) {
            if (alternate || !isExit(consequent)) return;
            report(test, { kind: "guard", range: test.range });
          },
          ExpressionStatement({ expression }) {
            if (!CHECK_CALL.test(sourceCode.getText(expression))) return;
            report(expression, { kind: "check", range: expression.range });
          },
          BinaryExpression(node) {
            const { operator, range, left } = node;
            if (!/^[<>]=?$/.test(operator) || isAsserted(node)) return;
            const operatorStart = sourceCode.text
              .indexOf(operator, left.range[1]);
            report(node, {
              kind: "comparison",
              range,
              operator,
              operatorStart,
            });
          },
        };
      },
    },
  },
};

export default plugin;
