/** Compares two versions of a module's types, and lists the changes that can stop a user's program from compiling. */
import {
  type Checker,
  type Signature,
  SignatureKind,
  type Symbol as TsSymbol,
  SymbolFlags,
  type Type,
  TypeFlags,
} from 'typescript/unstable/sync';

export const ADVICE = 'see "Add an ability to the SDK" in docs/extending.md';

/** Whether a program writes a value, such as options, or reads it, such as a result. */
type Use = 'write' | 'read';

interface Pair {
  readonly before: Type;
  readonly after: Type;
  readonly use: Use;
  readonly path: string;
}

const isOptional = ({ flags }: TsSymbol): boolean => (flags & SymbolFlags.Optional) !== 0;
const isComposite = (type: Type): boolean => type.isObjectType() || type.isIntersectionType();
const membersOf = (type: Type): readonly Type[] => (type.isUnionType() ? type.getTypes() : [type]);

export class TypeChanges {
  readonly #checker: Checker;
  readonly #folder: string;
  /** Whether a new internal member of a class counts as a change. A complete fake of the class needs it. */
  reportsInternals = false;
  readonly #found = new Set<string>();
  /** Every pair that was queued. Iteration includes later additions, so types are reported under their shortest path. */
  readonly #pairs = new Map<string, Pair>();

  /** Both versions are declared under `folder`. Of other types, such as `Promise`, only the arguments are compared. */
  constructor(checker: Checker, folder: string) {
    this.#checker = checker;
    this.#folder = folder.toLowerCase();
  }

  addModule(before: TsSymbol, after: TsSymbol): void {
    const checker = this.#checker;
    const resolve = (symbol: TsSymbol): TsSymbol =>
      symbol.flags & SymbolFlags.Alias ? checker.getAliasedSymbol(symbol) : symbol;
    const exports = checker.getExportsOfModule(after);
    for (const symbol of checker.getExportsOfModule(before)) {
      const { name } = symbol;
      const match = exports.find((other) => other.name === name);
      if (match === undefined) {
        this.#found.add(`${name}: removed`);
        continue;
      }
      const [old, now] = [resolve(symbol), resolve(match)];
      if (old.flags & SymbolFlags.Value)
        this.#add(checker.getTypeOfSymbol(old), checker.getTypeOfSymbol(now), 'read', name);
      if (!(old.flags & SymbolFlags.Type)) continue;
      const types = [checker.getDeclaredTypeOfSymbol(old), checker.getDeclaredTypeOfSymbol(now)] as const;
      for (const use of ['read', 'write'] as const) this.#add(...types, use, name);
    }
  }

  list(): string[] {
    for (const pair of this.#pairs.values()) {
      if (isComposite(pair.before) && isComposite(pair.after)) this.#compareObjects(pair);
      else this.#compareUnions(pair);
    }
    return [...this.#found].sort();
  }

  #add(before: Type | undefined, after: Type | undefined, use: Use, path: string): void {
    if (before === undefined || after === undefined || before.id === after.id) return;
    const key = `${before.id} ${after.id} ${use}`;
    if (!this.#pairs.has(key)) this.#pairs.set(key, { before, after, use, path });
  }

  /** A program must handle every member that it reads, and may write any member. Other types count as one member. */
  #compareUnions({ before, after, use, path }: Pair): void {
    const [sources, targets] = use === 'read' ? [after, before] : [before, after];
    for (const source of membersOf(sources)) {
      if (source.flags & TypeFlags.InstantiableNonPrimitive || membersOf(targets).includes(source)) continue;
      const match = isComposite(source) ? this.#closest(source, membersOf(targets)) : undefined;
      if (match !== undefined) {
        this.#add(use === 'read' ? match : source, use === 'read' ? source : match, use, path);
      } else if (!this.#checker.isTypeAssignableTo(source, targets)) {
        this.#found.add(`${path}: ${use === 'read' ? 'new' : 'removed'} member ${this.#checker.typeToString(source)}`);
      }
    }
  }

  /** Returns the candidate with the same name, or else with the same discriminants and the most similar fields. */
  #closest(type: Type, members: readonly Type[]): Type | undefined {
    const checker = this.#checker;
    const candidates = members.filter(isComposite);
    const named = candidates.find((other) => checker.typeToString(other) === checker.typeToString(type));
    if (named !== undefined) return named;
    const fields = [...this.#fields(type)];
    const distance = (other: Type): number => {
      const others = this.#fields(other);
      const shared = fields.filter(([name]) => others.has(name));
      const conflicts = shared.some(([name, field]) => {
        const [own, theirs] = checker.getTypeOfSymbol([field, others.get(name) ?? field]);
        return own?.isLiteralType() && theirs !== undefined && !checker.isTypeAssignableTo(own, theirs);
      });
      return conflicts ? Infinity : fields.length + others.size - 2 * shared.length;
    };
    const distances = candidates.map(distance);
    return candidates[distances.indexOf(distances.reduce((a, b) => Math.min(a, b), Number.MAX_VALUE))];
  }

  #fields(type: Type): Map<string, TsSymbol> {
    const visible = this.#checker.getPropertiesOfType(type).filter(({ name }) => !name.includes('#'));
    // The name of a symbol key ends with an ID that differs between the versions.
    return new Map(visible.map((field) => [field.name.replace(/@\d+$/, ''), field]));
  }

  #isOurs(symbol: TsSymbol | undefined): boolean {
    return symbol?.declarations[0]?.path.toLowerCase().startsWith(this.#folder) ?? false;
  }

  #isInternal(symbol: TsSymbol | undefined): boolean {
    return symbol?.getJsDocTags(this.#checker).some(({ name }) => name === 'internal') ?? false;
  }

  #compareObjects(pair: Pair): void {
    const { before, after, path } = pair;
    const checker = this.#checker;
    const symbol = before.getSymbol();
    if (before.isTypeReference() && after.isTypeReference() && before.getTarget() !== before) {
      const others = checker.getTypeArguments(after);
      for (const [index, type] of checker.getTypeArguments(before).entries())
        this.#add(type, others[index], pair.use, path);
      return this.#add(before.getTarget(), after.getTarget(), pair.use, path);
    }
    // Only the package creates the instances of its classes, so a program only reads them.
    const isClass = ((symbol?.flags ?? 0) & SymbolFlags.Class) !== 0;
    const use = isClass ? 'read' : pair.use;
    const name = before.isClassOrInterface() ? (symbol?.name ?? path) : path;
    this.#compareFields({ before, after, use, path: name }, isClass);
    const indexes = checker.getIndexInfosOfType(after);
    for (const [index, { valueType }] of checker.getIndexInfosOfType(before).entries())
      this.#add(valueType, indexes[index]?.valueType, use, name);
    const hasConstructor =
      !isClass ||
      !this.#isInternal(
        [...(symbol?.getMembers().values() ?? [])].find(({ flags }) => flags & SymbolFlags.Constructor),
      );
    for (const kind of hasConstructor ? [SignatureKind.Call, SignatureKind.Construct] : []) {
      // Overloads are matched from the end, because `Parameters` and mock libraries use the last one.
      const overloads = checker.getSignaturesOfType(after, kind);
      for (const [index, old] of checker.getSignaturesOfType(before, kind).toReversed().entries()) {
        const now = overloads.at(-1 - index);
        if (now === undefined) this.#found.add(`${name}: removed signature`);
        else this.#compareSignatures(old, now, use, name);
      }
    }
  }

  #compareFields({ before, after, use, path }: Pair, isClass: boolean): void {
    const [olds, nows] = [this.#fields(before), this.#fields(after)];
    for (const [name, now] of nows) {
      const old = olds.get(name);
      const isNewlyRequired = !isOptional(now) && (old === undefined || isOptional(old));
      // An interface can inherit the members of a class.
      const isOfClass = isClass || ((now.getParent()?.flags ?? 0) & SymbolFlags.Class) !== 0;
      if (isNewlyRequired && (this.reportsInternals || !(isOfClass && this.#isInternal(now))))
        this.#found.add(`${path}.${name}: ${isClass ? 'new class member' : 'new required field'}`);
    }
    for (const [name, old] of olds) {
      const now = nows.get(name);
      if (old === now || this.#isInternal(old)) continue;
      if (now === undefined) this.#found.add(`${path}.${name}: removed`);
      // The generic methods of other packages would produce new types without end.
      else if (this.#isOurs(old) || !(old.flags & SymbolFlags.Method)) {
        const [oldType, newType] = this.#checker.getTypeOfSymbol([old, now]);
        this.#add(oldType, newType, use, `${path}.${name}`);
      }
    }
  }

  #compareSignatures(before: Signature, after: Signature, use: Use, path: string): void {
    const checker = this.#checker;
    this.#add(checker.getReturnTypeOfSignature(before), checker.getReturnTypeOfSignature(after), use, `${path}()`);
    const olds = before.getParameters();
    for (const [index, now] of after.getParameters().entries()) {
      const old = olds[index];
      // A callback may ignore a new parameter. A caller passes undefined for it.
      if (old === undefined && use === 'write') break;
      const oldType = old === undefined ? checker.getUndefinedType() : checker.getTypeOfSymbol(old);
      this.#add(oldType, checker.getTypeOfSymbol(now), use === 'read' ? 'write' : 'read', `${path}(${now.name})`);
    }
  }
}
