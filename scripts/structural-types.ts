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
 * Adds overloads to the factories whose options were required in a release, such as `client.queue`. `Parameters` and
 * mock libraries use the last overload, which is the released signature. A fake's unannotated parameter gets the union of
 * all overloads, so one that no call matches makes it `any` instead of optional.
 */
export function keepRequiredOptions(declarations: string): string {
  return declarations.replaceAll(
    /^( +\/\*\*(?:(?!\*\/)[\s\S])*\*\/\n +(?:queue|keyspace|mirror)<.*>\(\w+): string, options\?: Partial<(.*)>(\): .*;)$/gm,
    '$&\n$1: never, options: any$3\n$1: string, options: $2$3',
  );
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
