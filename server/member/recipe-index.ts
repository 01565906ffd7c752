/**
 * Knows which schedules, queues, feeds, sets and services exist in any namespace, so that listing them reads no
 * unrelated key. The index is local to the member: one scan in slices builds it, and created keys extend it.
 */
import { layoutPattern, RECIPE_LAYOUTS } from '../../common/recipes/layouts.ts';
import type { ByteString } from '../lib/bytes.ts';
import { type Clock, yieldToEventLoop } from '../lib/clock.ts';
import type { RaftNode } from '../node/raft-node.ts';

/** The most objects of one recipe, and the longest prefix of an object's keys. */
export const INDEXED_OBJECTS_MAX = 5_000;
export const INDEXED_PREFIX_BYTES_MAX = 512;
const EXACT_COUNT_MAX = 200;
const SLICE_KEYS = 2_048;
/** Rejects an ordinary key in one pass. */
const ANY_DIRECTORY = new RegExp(RECIPE_LAYOUTS.map(({ directory }) => directory).join('|'));

export interface RecipeObject {
  readonly namespace: ByteString;
  readonly name: ByteString;
  /** The prefix of the object's keys, such as `shop/queue/mail/`. */
  readonly prefix: ByteString;
}

/** Splits the prefix of an object whose layout has this directory. */
export function recipeObject(directory: string, prefix: ByteString): RecipeObject {
  const nameAt = prefix.lastIndexOf('/', prefix.length - 2) + 1;
  return { namespace: prefix.slice(0, nameAt - directory.length), name: prefix.slice(nameAt, -1), prefix };
}

export interface RecipeObjects {
  /** In key order. A program that writes keys of the same form also creates an object, so readers check the values. */
  readonly objects: readonly RecipeObject[];
  /** False while the index is being built, and if it has left out an object because of a limit. */
  readonly isComplete: boolean;
}

interface Section {
  readonly pattern: RegExp;
  /** The prefixes of the objects. Those without keys are removed by the next listing, so deletions cost nothing. */
  readonly prefixes: Set<ByteString>;
  hasOmissions: boolean;
  /** The latest prefix that was too long to be indexed. The index is incomplete while it has keys. */
  overlong?: ByteString | undefined;
}

type IndexedNode = Pick<RaftNode, 'machine' | 'onEvents'>;

export class RecipeIndex {
  readonly #node: IndexedNode;
  readonly #clock: Pick<Clock, 'defer'>;
  readonly #sections = new Map<string, Section>(
    RECIPE_LAYOUTS.map((layout) => [
      layout.directory,
      { pattern: layoutPattern(layout), prefixes: new Set(), hasOmissions: false },
    ]),
  );
  /** Undefined until the index is first needed. */
  #built: Promise<void> | undefined;
  /** The key at which the scan resumes, or undefined if no scan is running. */
  #nextKey: ByteString | undefined;

  constructor(node: IndexedNode, clock: Pick<Clock, 'defer'>) {
    this.#node = node;
    this.#clock = clock;
    node.onEvents(
      (events) => {
        for (const { kv } of events) if (kv.version === 1) this.#add(kv.key);
      },
      () => {
        if (this.#built !== undefined) this.#rebuild();
      },
    );
  }

  /** Builds the index unless that has begun, and resolves when the scan is complete. */
  async ready(): Promise<void> {
    if (this.#built === undefined) this.#rebuild();
    await this.#built;
  }

  /** Returns the objects that have keys now. `directory` is that of a layout, such as `queue/`. */
  list(directory: string): RecipeObjects {
    const section = this.#sections.get(directory);
    if (section === undefined) return { objects: [], isComplete: true };
    const { prefixes } = section;
    const indexed = prefixes.size;
    for (const prefix of prefixes) if (!this.#hasKeys(prefix)) prefixes.delete(prefix);
    // Omitted objects may fit now. Waiting for half of the room keeps a full index from scanning again and again.
    const hasRoomAgain = indexed > INDEXED_OBJECTS_MAX / 2 && prefixes.size <= INDEXED_OBJECTS_MAX / 2;
    if (this.#built === undefined || (section.hasOmissions && hasRoomAgain)) this.#rebuild();
    const objects = [...prefixes].sort().map((prefix) => recipeObject(directory, prefix));
    if (section.overlong !== undefined && !this.#hasKeys(section.overlong)) section.overlong = undefined;
    return {
      objects,
      isComplete: this.#nextKey === undefined && !section.hasOmissions && section.overlong === undefined,
    };
  }

  /** Returns the number of objects. Above EXACT_COUNT_MAX, it includes those that were deleted since the last listing. */
  count(directory: string): number {
    const size = this.#sections.get(directory)?.prefixes.size ?? 0;
    return size > EXACT_COUNT_MAX ? size : this.list(directory).objects.length;
  }

  #hasKeys(prefix: ByteString): boolean {
    let hasKeys = false;
    this.#node.machine.visitKeys(prefix, 1, ({ key }) => {
      hasKeys = key.startsWith(prefix);
    });
    return hasKeys;
  }

  #add(key: ByteString): void {
    if (!ANY_DIRECTORY.test(key)) return;
    for (const [directory, section] of this.#sections) {
      const prefix = key.includes(directory) ? section.pattern.exec(key)?.[1] : undefined;
      if (prefix === undefined || section.prefixes.has(prefix)) continue;
      if (prefix.length > INDEXED_PREFIX_BYTES_MAX) section.overlong = prefix;
      else if (section.prefixes.size >= INDEXED_OBJECTS_MAX) section.hasOmissions = true;
      // The prefix is copied, because a substring would keep the whole key in memory.
      else section.prefixes.add(prefix.split('').join(''));
    }
  }

  #rebuild(): void {
    for (const section of this.#sections.values()) {
      section.prefixes.clear();
      section.hasOmissions = false;
    }
    const isScanning = this.#nextKey !== undefined;
    this.#nextKey = '';
    if (!isScanning) this.#built = this.#scan();
  }

  async #scan(): Promise<void> {
    while (this.#nextKey !== undefined) {
      this.#nextKey = this.#node.machine.visitKeys(this.#nextKey, SLICE_KEYS, ({ key }) => this.#add(key));
      if (this.#nextKey !== undefined) await yieldToEventLoop(this.#clock);
    }
  }
}
