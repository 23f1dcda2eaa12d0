// Type declarations for load_string_width.cjs.

/** Returns the function that measures text in terminal columns. */
export function loadStringWidth(): (text: string) => number;
