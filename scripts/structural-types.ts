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
