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
 * Rewrites the members that released types have gained, so that both an application's older fakes and its calls compile.
 * A fake needs the member to be optional, and strict TypeScript calls an optional member only if its type is `any`.
 * A new internal member has the tags `internal` and `hidden`, and is removed.
 */
export function admitOlderFakes(declarations: string): string {
  return declarations
    .replaceAll(/^ +\/\*\*[\s*]*@internal @hidden[\s\S]*?\*\/\n.*;\n/gm, '')
    .replaceAll(/^( +)whenHeld\??\(.*;$/gm, '$1whenHeld?: any;');
}
