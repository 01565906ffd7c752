/** The build's edits of declaration files. */

/**
 * Rewrites a declaration file so that TypeScript accepts its types for those of another copy of the file. `quorate` and
 * `@quorate/client` each have a copy of the client, and hidden members and unique symbols would make them incompatible.
 */
export function makeStructural(declarations: string): string {
  return declarations
    .replaceAll(/^ +#private;\n/gm, '')
    .replaceAll(/^(?: +\/\*\*(?:(?!\*\/)[\s\S])*\*\/\n)? +(?:private|protected) (?!constructor).*;\n/gm, '')
    .replaceAll(/const (\w+): unique symbol;/g, "const $1: '~quorate.$1';");
}

/** A declaration or member whose comment has the tag `internal`. It ends at the next line with the comment's indentation. */
const INTERNAL = /^( *)\/\*\*(?:(?!\*\/)[\s\S])*?@internal[\s\S]*?\*\/\n((?:.*\n)*?\1(?:\S.*;|\})\n)/gm;

/** Removes what is internal. An internal constructor stays uncallable, because a class without one has a default. */
export function stripInternals(declarations: string): string {
  return declarations.replaceAll(INTERNAL, (_, indent: string, member: string) =>
    member.startsWith(`${indent}constructor(`) ? `${indent}constructor(internal: never);\n` : '',
  );
}
