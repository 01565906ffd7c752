/** Follows the owners of the items of work sets, and describes their changes for the timeline. */
import { layoutPattern, WORK_SET_LAYOUT } from '../common/recipes/layouts.ts';
import { decodeWorker, OWNERS, WORKERS } from '../common/recipes/sets.ts';
import { keyOfItemId } from '../common/recipes/work-sets.ts';
import { type ByteString, bytesFrom } from '../server/lib/bytes.ts';
import type { Event } from '../server/state/model/result.ts';

const SET_KEY = layoutPattern({ ...WORK_SET_LAYOUT, keys: `(${WORKERS}|${OWNERS})([^/]+)` });
/** A line names this many of its items. */
const NAMED_MAX = 3;
/** Beyond this many former owners, the oldest is forgotten. The items of most were deleted. */
const FORMER_MAX = 100_000;
const UNKNOWN = 'a client';

export interface OwnerChange {
  readonly text: string;
  /** The first start of an item and its release are routine, unlike its loss and its move to another worker. */
  readonly isRoutine: boolean;
}

/** The items that one revision has changed alike. */
interface Group {
  readonly before: string;
  readonly after: string;
  readonly isRoutine: boolean;
  readonly ids: string[];
}

export class ItemOwners {
  /** The name of each worker's client, by its lease. */
  readonly #workers = new Map<bigint, string>();
  /** The last owner of each owner key. */
  readonly #owners = new Map<ByteString, string>();
  #revision = 0;

  /** All members report each revision, and only the first report counts. */
  changes(events: readonly Event[]): readonly OwnerChange[] {
    const known = this.#revision;
    const groups = new Map<string, Group>();
    for (const event of events) {
      if (event.revision.main <= known || !event.kv.key.includes(WORK_SET_LAYOUT.directory)) continue;
      this.#revision = event.revision.main;
      const [, prefix = '', , directory, id = ''] = SET_KEY.exec(event.kv.key) ?? [];
      if (directory === WORKERS && event.type === 'put')
        this.#workers.set(event.kv.lease, decodeWorker(textOf(event.kv.value))?.name ?? UNKNOWN);
      else if (directory === WORKERS) this.#workers.delete(event.prevKv?.lease ?? 0n);
      if (directory !== OWNERS) continue;
      const change = this.#describe(event, textOf(prefix.slice(0, -1)));
      const groupId = `${change.before} ${change.after}`;
      groups.getOrInsertComputed(groupId, () => ({ ...change, ids: [] })).ids.push(textOf(id));
    }
    return [...groups.values()].map(({ before, after, isRoutine, ids }) => ({
      text: `${before} ${itemsText(ids)} ${after}`,
      isRoutine,
    }));
  }

  /** Returns the words before and after the items. */
  #describe({ type, kv, cause }: Event, set: string): Omit<Group, 'ids'> {
    const former = this.#owners.get(kv.key);
    if (type === 'delete') {
      const isLost = cause === 'leaseExpired';
      return {
        before: `${former ?? UNKNOWN} ${isLost ? 'loses' : 'releases'}`,
        after: `of ${set}`,
        isRoutine: !isLost,
      };
    }
    const owner = this.#workers.get(kv.lease) ?? UNKNOWN;
    this.#owners.set(kv.key, owner);
    if (this.#owners.size > FORMER_MAX) this.#owners.delete(this.#owners.keys().next().value ?? '');
    const token = `with token ${kv.modRevision}`;
    if (former === undefined || former === owner)
      return { before: `${owner} claims`, after: `of ${set} ${token}`, isRoutine: true };
    return { before: `${owner} takes over`, after: `of ${set} from ${former} ${token}`, isRoutine: false };
  }
}

function itemsText(ids: readonly string[]): string {
  const names = ids.slice(0, NAMED_MAX).map((id) => JSON.stringify(keyOfItemId(id) ?? id));
  const more = ids.length > names.length ? ` and ${ids.length - names.length} more` : '';
  return `${ids.length === 1 ? 'item' : 'items'} ${names.join(', ')}${more}`;
}

function textOf(bytes: ByteString): string {
  return bytesFrom(bytes).toString();
}
