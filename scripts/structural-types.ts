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
 * Adds overloads to `client.queue`, whose options were required in a release. `Parameters` and
 * mock libraries use the last overload, which is the released signature. A fake's unannotated parameter gets the union of
 * all overloads, so one that no call matches makes it `any` instead of optional.
 */
export function keepRequiredOptions(declarations: string): string {
  return declarations.replaceAll(
    /^( +\/\*\*(?:(?!\*\/)[\s\S])*\*\/\n +queue<.*>\(\w+): string, options\?: Partial<(.*)>(\): .*;)$/gm,
    '$&\n$1: never, options: any$3\n$1: string, options: $2$3',
  );
}

/**
 * Rewrites the members that released types have gained, so that both an application's older fakes and its calls compile.
 *
 * - A member with the tags `internal` and `hidden` is removed. If it is public, a subtype such as `FullTerm` declares it.
 * - `client.election` returns such a subtype as `Types[0]`. A call uses the default of `Types`, which has the subtype. Fakes,
 *   `Parameters` and `ReturnType` use its constraint, which has the released type.
 * - `lead` has overloads like those of `keepRequiredOptions`, because another type parameter would prevent a call on a union
 *   with a fake. The intersection makes TypeScript compare the callback's parameter bivariantly.
 * - A variable can infer the type `FullElection` and later get a fake, so its new methods are optional. They are callable
 *   in strict TypeScript, because inference through a mapped type removes `undefined` and keeps the `?`.
 * - `whenHeld` is a member of the released classes themselves. Only `any` is callable and also accepts the `undefined`
 *   that a mapped mock type adds to an optional member.
 */
export function admitOlderFakes(declarations: string): string {
  return declarations
    .replaceAll(/^ +\/\*\*[\s*]*@internal @hidden[\s\S]*?\*\/\n.*;\n/gm, '')
    .replaceAll(/^( +)whenHeld\??\(.*;$/gm, '$1whenHeld?: any;')
    .replace('get lostSignal(): AbortSignal;', 'readonly lostSignal?: AbortSignal;')
    .replace(
      /^( +lead<Result>\(body: )\(term: FullTerm\)(.*)(, options\?: LeadOptions)(\).*;)$/m,
      [
        '$1((term: FullTerm)$2) & { length?: number }$3$4',
        '$1any, options: never$4',
        "$1(term: import('./term.js').Term)$2$3$4",
      ].join('\n'),
    )
    .replace(
      'election(name: string): FullElection;',
      "election<Types extends [import('./recipes/locks/election.js').Election] = [FullElection]>(name: string): Types[0];",
    )
    .replace(
      'export interface FullElection extends Election {',
      [
        'export interface FullElection extends Election, OptionalInFakes<ElectionMethods> {}',
        'type OrUndefined<T> = { [Name in keyof T]: T[Name] | undefined };',
        'type OptionalInFakes<T> = Partial<T> extends OrUndefined<infer Defined> ? Defined : never;',
        'interface ElectionMethods {',
      ].join('\n'),
    );
}
