/** The build's edits of declaration files. None names a member or changes a signature. */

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

/**
 * Removes each member whose comment starts with the tags `internal` and `hidden`. The other internal members were
 * published by a release, so they stay, and their comment becomes a deprecation notice.
 */
export function withdrawInternals(declarations: string): string {
  return declarations
    .replaceAll(/^( +)\/\*\*[\s*]*@internal @hidden[\s\S]*?\*\/\n(?:.*\n)*?\1\S.*;\n/gm, '')
    .replaceAll('@internal', '@internal @deprecated Internal to Quorate.');
}
