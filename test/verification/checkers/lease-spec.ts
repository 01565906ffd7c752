/**
 * A reference model of leases that checks the state machine entry by entry, and shares no code with it. A key put with
 * a lease stays attached until it is overwritten or deleted. The end of a lease deletes all attached keys, in byte
 * order, in one revision. An expiry or checkpoint entry is valid only in the term of the leader that proposed it, and
 * only for the lease created by the grant entry that it names.
 */
import { formatSlot } from '../../../common/recipes/queue.ts';
import type {
  Command,
  LeaseCheckpointCommand,
  LeaseGranted,
  PutCommand,
  TxnCommand,
  TxnOp,
} from '../../../server/state/model/command.ts';
import type { Applied, CommandResult, Event, LeaseInfo } from '../../../server/state/model/result.ts';
import type { LeaseEnding, LeaseKeys, LeaseLife, TtlCheckpoint, LogMoment } from './lease-life.ts';

export interface LoggedEntry extends LogMoment {
  readonly command: Command;
  /** The state machine's result for the entry. */
  readonly applied: Applied;
  /** False for a duplicate or out-of-order session write, which must have no effect. Default: true. */
  readonly takesEffect?: boolean;
}

interface Life extends LeaseLife {
  readonly checkpoints: TtlCheckpoint[];
  readonly keys: LeaseKeys[];
  readonly attached: Set<string>;
  remainingMs: number;
  ended: LeaseEnding | undefined;
}

export class LeaseSpec {
  /** All leases, sorted by grant time. */
  readonly lives: Life[] = [];
  readonly #live = new Map<string, Life>();
  /** Maps each key to the lease that it is attached to. */
  readonly #leaseOf = new Map<string, Life>();
  /** Maps each combination of revision and existing leases to the time when it first occurred. */
  readonly #listings = new Map<string, number>();
  #revision: number;
  /** The violations of the entry that is being applied. */
  #complaints: string[] = [];

  /** `revision` is the revision of the empty store. */
  constructor(revision = 1) {
    this.#revision = revision;
    // A joining member responds from its own empty store until it has received the cluster's state.
    for (const empty of [1, revision]) this.#listings.set(listing(empty, []), 0);
  }

  get live(): Iterable<LeaseLife> {
    return this.#live.values();
  }

  /** Returns when exactly these leases first existed at this revision, or undefined if they never did. */
  firstListed(revision: number, ids: readonly string[]): number | undefined {
    return this.#listings.get(listing(revision, ids));
  }

  /** Applies the next committed entry to the model and returns the violations. */
  take(entry: LoggedEntry): readonly string[] {
    this.#complaints = [];
    this.#follow(entry);
    // A duplicate write reports its original revision, not the current one.
    if (entry.takesEffect !== false) this.#revision = entry.applied.revision;
    const now = listing(this.#revision, this.#live.keys());
    if (!this.#listings.has(now)) this.#listings.set(now, entry.atMs);
    return this.#complaints.map(
      (complaint) => `entry ${entry.term}/${entry.index}, ${entry.command.kind}: ${complaint}`,
    );
  }

  /** Compares the model with the leases of a state machine that has applied the same entries. */
  differencesFrom(leases: Iterable<LeaseInfo>, keysOf: (id: bigint) => readonly string[]): readonly string[] {
    const others = new Map([...leases].map((lease) => [String(lease.id), lease]));
    const known = [...this.#live.values()].flatMap((life) => differenceOf(life, others.get(life.id), keysOf));
    const strange = [...others.keys()].filter((id) => !this.#live.has(id));
    return [...known, ...strange.map((id) => `lease ${id} is there and should not be`)];
  }

  #follow(entry: LoggedEntry): void {
    const { command, applied } = entry;
    const { ok } = applied.outcome;
    if (entry.takesEffect === false) {
      this.#noEvents(applied.events);
      return;
    }
    switch (command.kind) {
      case 'leaseGrant':
        this.#grant(entry, command.id, command.ttlMs);
        return;
      case 'leaseRevoke': {
        const life = this.#live.get(String(command.id));
        if (ok !== (life !== undefined)) this.#report(`${ok ? 'accepted' : 'refused'}, lease ${command.id}`);
        this.#end(entry, life === undefined ? [] : [life], 'revoked');
        return;
      }
      case 'leaseExpire': {
        const isCurrent = command.term === entry.term;
        const lives = command.leases.flatMap((named) => this.#find(named) ?? []);
        this.#end(entry, isCurrent ? [...new Set(lives)] : [], 'expired');
        return;
      }
      case 'leaseCheckpoint':
        if (command.term === entry.term) for (const checkpoint of command.leases) this.#checkpoint(entry, checkpoint);
        this.#noEvents(applied.events);
        return;
      default:
        this.#write(entry);
    }
  }

  #grant(entry: LoggedEntry, given: bigint, ttlMs: number): void {
    const { applied } = entry;
    const id = String(given);
    const isFree = given !== 0n && !this.#live.has(id);
    if (applied.outcome.ok && !isFree) this.#report(`granted, though lease ${id} is there`);
    if (!applied.outcome.ok && isFree)
      this.#report(`refused with ${applied.outcome.code}, though there is no lease ${id}`);
    this.#noEvents(applied.events);
    if (!isFree) return;
    const life: Life = {
      id,
      ttlMs,
      granted: momentOf(entry),
      checkpoints: [],
      keys: [],
      attached: new Set(),
      remainingMs: 0,
      ended: undefined,
    };
    life.keys.push({ ...momentOf(entry), keys: [] });
    this.lives.push(life);
    this.#live.set(id, life);
  }

  /** Ends the leases in order. Each lease with attached keys uses one new revision. */
  #end(entry: LoggedEntry, lives: readonly Life[], cause: LeaseEnding['cause']): void {
    const expected: string[] = [];
    let revision = this.#revision;
    for (const life of lives) {
      const keys = sorted(life.attached);
      if (keys.length > 0) revision += 1;
      keys.forEach((key, sub) => expected.push(`${revision}.${sub} delete ${key}`));
      for (const key of keys) this.#leaseOf.delete(key);
      life.attached.clear();
      life.ended = { ...momentOf(entry), cause, revision, keys };
      this.#live.delete(life.id);
    }
    const { events } = entry.applied;
    const [is, wanted] = [events.map(placed), expected].map((all) => all.join(', '));
    if (is !== wanted) this.#report(`it did ${is || 'nothing'}, and should have done ${wanted || 'nothing'}`);
    const wrong = events.find((event) => event.cause !== (cause === 'expired' ? 'leaseExpired' : 'leaseRevoked'));
    if (wrong !== undefined) this.#report(`${placed(wrong)} has the cause ${wrong.cause}`);
    if (entry.applied.revision !== revision)
      this.#report(`it left revision ${entry.applied.revision}, not ${revision}`);
  }

  #checkpoint(entry: LoggedEntry, named: LeaseCheckpointCommand['leases'][number]): void {
    const { remainingMs } = named;
    const life = this.#find(named);
    if (life === undefined) return;
    life.remainingMs = remainingMs > 0 && remainingMs < life.ttlMs ? remainingMs : 0;
    life.checkpoints.push({ ...momentOf(entry), remainingMs: life.remainingMs });
  }

  #write(entry: LoggedEntry): void {
    const { command, applied } = entry;
    const puts = applied.outcome.ok ? putsOf(command, applied) : [];
    const dead = puts.find(({ lease }) => lease !== 0n && !this.#live.has(String(lease)));
    if (dead !== undefined) this.#report(`${dead.key} was put under lease ${dead.lease}, which is not there`);
    const wanted = new Map(puts.map(({ key, value, lease }) => [`${key}=${value}`, lease]));
    const changed = new Set<Life>();
    for (const { type, kv, cause } of applied.events) {
      const before = this.#leaseOf.get(kv.key);
      if (before !== undefined) changed.add(before);
      before?.attached.delete(kv.key);
      this.#leaseOf.delete(kv.key);
      if (type === 'delete') {
        if (cause !== 'delete' && cause !== 'txn') this.#report(`${kv.key} has the cause ${cause}`);
        continue;
      }
      if ((wanted.get(`${kv.key}=${kv.value}`) ?? leaseInQueue(command, kv.key)) !== kv.lease)
        this.#report(`${kv.key} has lease ${kv.lease}`);
      const life = this.#live.get(String(kv.lease));
      if (life === undefined) continue;
      life.attached.add(kv.key);
      this.#leaseOf.set(kv.key, life);
      changed.add(life);
    }
    for (const life of changed) life.keys.push({ ...momentOf(entry), keys: sorted(life.attached) });
  }

  #noEvents(events: readonly Event[]): void {
    if (events.length > 0) this.#report(`it did ${events.map(placed).join(', ')}`);
  }

  /** Returns the lease created at `grantedIndex`, and never a later lease that reuses its ID. */
  #find({ id, grantedIndex }: LeaseGranted): Life | undefined {
    const life = this.#live.get(String(id));
    return life?.granted.index === grantedIndex ? life : undefined;
  }

  #report(complaint: string): void {
    this.#complaints.push(complaint);
  }
}

function differenceOf(
  { id, ttlMs, remainingMs, attached }: Life,
  other: LeaseInfo | undefined,
  keysOf: (id: bigint) => readonly string[],
): readonly string[] {
  if (other === undefined) return [`lease ${id} is missing`];
  const [is, wanted] = [keysOf(other.id), sorted(attached)].map((keys) => keys.join(', ') || 'no keys');
  if (is !== wanted) return [`lease ${id} has the keys ${is}, expected ${wanted}`];
  if (other.ttlMs === ttlMs && other.remainingMs === remainingMs) return [];
  return [`lease ${id} has ${other.ttlMs} ms and ${other.remainingMs} checkpointed, not ${ttlMs} and ${remainingMs}`];
}

type Put = Pick<PutCommand, 'key' | 'value' | 'lease'>;
type TxnResult = Extract<CommandResult, { readonly kind: 'txn' }>;

function putsOf(command: Command, { outcome, events }: Applied): readonly Put[] {
  if (command.kind === 'put') return [command];
  if (command.kind !== 'txn' || !outcome.ok || outcome.result.kind !== 'txn') return [];
  return putsOfTxn(command, outcome.result, events);
}

/** Returns the puts of the executed branch, including those of nested transactions. */
function putsOfTxn(
  { success, failure }: TxnCommand,
  { succeeded, results }: TxnResult,
  events: readonly Event[],
): readonly Put[] {
  return (succeeded ? success : failure).flatMap((op, place) => {
    const keptLease = op.kind === 'txn' ? undefined : events.find(({ kv }) => kv.key === op.key)?.prevKv?.lease;
    if (op.kind === 'put') return [op.ignoreLease ? { ...op, lease: keptLease ?? 0n } : op];
    const result = results[place];
    if (op.kind === 'txn') return result?.kind === 'txn' ? putsOfTxn(op, result, events) : [];
    if (op.kind === 'append' && result?.kind === 'append') return [{ ...op, key: result.key }];
    if (op.kind === 'add' && result?.kind === 'add' && result.applied) {
      return [{ key: op.key, value: String(result.value), lease: keptLease ?? op.lease }];
    }
    // A fence operation stores its token in an ordinary key.
    return op.kind === 'fence' ? [{ key: op.key, value: String(op.token), lease: 0n }] : [];
  });
}

function momentOf({ index, term, atMs }: LogMoment): LogMoment {
  return { index, term, atMs };
}

function placed({ type, kv, revision }: Event): string {
  return `${revision.main}.${revision.sub} ${type} ${kv.key}`;
}

/** Sorts keys in byte order. Each character of a key represents one byte. */
function sorted(keys: Iterable<string>): readonly string[] {
  return [...keys].sort();
}

function listing(revision: number, ids: Iterable<string>): string {
  return `${revision}: ${[...ids].sort().join(' ')}`;
}

/** Returns the lease of a key that a queue operation writes. Only a free slot has one. Undefined for any other key. */
function leaseInQueue(op: LoggedEntry['command'] | TxnOp, key: string): bigint | undefined {
  if (op.kind === 'txn')
    return op.success.map((inner) => leaseInQueue(inner, key)).find((lease) => lease !== undefined);
  const isQueueOp = op.kind === 'enqueue' || op.kind === 'claim' || op.kind === 'dispatch';
  if (!isQueueOp || !key.startsWith(op.key)) return undefined;
  if (!key.startsWith(`${op.key}idle/`)) return 0n;
  // A transaction can have the claims of many slots, with and without a lease.
  const isOwnSlot = op.kind === 'claim' && key === `${op.key}idle/${formatSlot(op.slot)}/${op.consumer}`;
  return isOwnSlot ? op.lease : undefined;
}
