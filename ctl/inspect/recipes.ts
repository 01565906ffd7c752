/** Finds services, partition sets, work sets, queues and feeds by name, in one client namespace or in all of them. */
import type { Admin, Client } from '../../client/index.ts';
import { isName } from '../../common/recipes/fields.ts';
import type { KeyLayout } from '../../common/recipes/layouts.ts';
import { Failure, ignore, usageError } from '../core/failure.ts';
import { LARGE_CALLS_MAX, pipeline } from '../core/pipeline.ts';
import { tryDecodeUtf8 } from '../output/text.ts';
import type { ClusterAccess } from './cluster.ts';
import { childrenOf } from './key-tree.ts';
import { type Found, type ReadOptions, readRange } from './keys.ts';
import { hasNames, type Namespaces, scanNamespaces } from './namespaces.ts';
import { BOUNDLESS, endOfPrefix, keyAfter, prefixRange } from './ranges.ts';

/** The most instances, workers, owners or consumers that are read for one name. */
const KEYS_MAX = 10_000;
/** Limits the search for the names of one namespace. A page has at least one name, unless foreign keys fill it. */
const NAME_PAGES_MAX = 1_000;
const NAME_PAGE_KEYS = 100;
const NAMES_MAX = 1_000;

/** Access to one namespace. The SDK client connects on first use. */
export interface Scope {
  readonly admin: Admin;
  readonly namespace: string;
  readonly client: () => Promise<Client>;
}

export interface Recipe<Info> extends KeyLayout {
  /** The word for one object in messages, such as `queue`. */
  readonly noun: string;
  /** Ends the error for a name that does not exist. */
  readonly missingNote?: string;
  /** Returns the objects that a member remembers, although they may have no keys. */
  readonly remembered?: (admin: Admin) => Promise<readonly Readonly<Record<'namespace' | 'name', string>>[]>;
  /** Returns undefined if the name has no keys, or only keys that another program wrote. */
  readonly read: (scope: Scope, name: string) => Promise<Info | undefined>;
}

export interface RecipeList<Info> {
  /** Objects outside the selected namespace have their full name, such as `orders/queue/mail`. */
  readonly rows: readonly Info[];
  /** Why the list may be incomplete, or undefined if it is complete. */
  readonly gap: string | undefined;
}

/** Lists the objects of the selected namespace, or of every namespace if none is selected. */
export async function listRecipe<Info>(
  cluster: ClusterAccess,
  recipe: Recipe<Info>,
  onProgress?: (count: number) => void,
): Promise<RecipeList<Info>> {
  const scan: Namespaces | undefined =
    cluster.namespace === ''
      ? await scanNamespaces(cluster.admin, recipe).catch(ignore('PERMISSION_DENIED'))
      : { namespaces: [], gap: undefined };
  let count = 0;
  let gap = scan === undefined ? 'this user may not read all keys' : scan.gap;
  const remembered = ((await recipe.remembered?.(cluster.admin)) ?? []).filter(
    ({ namespace, name }) => isName(name) && ['', namespace].includes(cluster.namespace),
  );
  const namespaces = new Set([
    cluster.namespace,
    ...(scan?.namespaces ?? []),
    ...remembered.map((one) => one.namespace),
  ]);
  const lists = await pipeline([...namespaces], LARGE_CALLS_MAX, (namespace) =>
    withScope(cluster, namespace, async (scope) => {
      const indexed = hasNames(scan) ? (scan.names.get(namespace) ?? []).filter(isName) : undefined;
      const { names, isComplete } =
        indexed === undefined ? await namesIn(scope, recipe.directory) : firstNames(indexed);
      if (!isComplete) gap = `the limit is ${NAMES_MAX} names per namespace`;
      const prefix = namespace === cluster.namespace ? '' : namespace + recipe.directory;
      const unlisted = remembered.flatMap((one) => (one.namespace === namespace ? one.name : []));
      return pipeline([...new Set([...names, ...unlisted])], LARGE_CALLS_MAX, async (name) => {
        const info = await recipe.read(scope, name);
        onProgress?.((count += 1));
        return info === undefined ? [] : [{ ...info, name: prefix + name }];
      });
    }),
  );
  return { rows: lists.flat(2), gap };
}

/** Splits a plain name, or a full name such as `orders/queue/mail` if no namespace is `selected`. */
export function splitRecipeName(
  selected: string,
  { directory }: KeyLayout,
  text: string,
): Readonly<Record<'namespace' | 'name', string>> {
  const full = selected === '' ? new RegExp(`^(.*)${directory}([^/]+)$`, 's').exec(text) : null;
  const [, namespace = selected, name = text] = full ?? [];
  return { namespace, name };
}

/** Reads the object with this plain or full name, and passes it to `use`. Throws Failure if there is none. */
export function withRecipe<Info, Result>(
  cluster: ClusterAccess,
  recipe: Recipe<Info>,
  text: string,
  use: (info: Info, scope: Scope) => Result | Promise<Result>,
): Promise<Result> {
  const { namespace, name } = splitRecipeName(cluster.namespace, recipe, text);
  if (!isName(name)) throw usageError(`${JSON.stringify(text)} is not a valid name of a ${recipe.noun}`);
  return withScope(cluster, namespace, async (scope) => {
    const info = await recipe.read(scope, name);
    if (info === undefined)
      throw new Failure('notFound', `there is no ${recipe.noun} ${JSON.stringify(text)}${recipe.missingNote ?? ''}`);
    return use(info, scope);
  });
}

async function withScope<Result>(
  cluster: ClusterAccess,
  namespace: string,
  use: (scope: Scope) => Promise<Result>,
): Promise<Result> {
  let client: Promise<Client> | undefined;
  try {
    return await use({ admin: cluster.admin, namespace, client: () => (client ??= cluster.client({ namespace })) });
  } finally {
    if (client !== undefined) await cluster.release(client);
  }
}

interface Names {
  readonly names: readonly string[];
  readonly isComplete: boolean;
}

function firstNames(names: readonly string[]): Names {
  return { names: names.slice(0, NAMES_MAX), isComplete: names.length <= NAMES_MAX };
}

/** Returns the names in a recipe's directory. Each page starts after all keys of the last name, such as a queue's jobs. */
async function namesIn({ admin, namespace }: Scope, directory: string): Promise<Names> {
  const names: string[] = [];
  let range = prefixRange(Buffer.from(directory));
  for (let pages = 0; pages < NAME_PAGES_MAX && names.length <= NAMES_MAX; pages += 1) {
    const { entries, more } = await readRange(admin, range, { namespace, keysOnly: true, limit: NAME_PAGE_KEYS });
    const keys = entries.map(({ key }) => key);
    const children = childrenOf(keys, directory.length);
    const directories = children.filter((child) => child.keys !== undefined);
    names.push(
      ...directories.map(({ path }) => tryDecodeUtf8(path.subarray(directory.length, -1)) ?? '').filter(isName),
    );
    const last = children.at(-1);
    if (!more || last === undefined) return firstNames(names);
    range = { ...range, key: last.keys === undefined ? keyAfter(last.path) : endOfPrefix(last.path) };
  }
  return { names: names.slice(0, NAMES_MAX), isComplete: false };
}

/** Reads the first keys under `prefix`, and returns them relative to it. */
export function readUnder({ admin, namespace }: Scope, prefix: string, options: ReadOptions = {}): Promise<Found> {
  return readRange(
    admin,
    { key: Buffer.alloc(0), rangeEnd: BOUNDLESS },
    { limit: KEYS_MAX, ...options, namespace: namespace + prefix },
  );
}
