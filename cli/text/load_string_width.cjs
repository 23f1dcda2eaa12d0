// Loads the string-width package on demand.
//
// The package compiles large Unicode patterns when it is evaluated, which would
// slow down every command that prints a table. This file is CommonJS because
// require() is the only synchronous lazy import that also works in the bundle.

// @ts-self-types="./load_string_width.d.cts"

exports.loadStringWidth = () => require("string-width").default;
