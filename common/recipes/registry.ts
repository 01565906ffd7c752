/** The stored form of a service: one JSON object per instance, in `registry/SERVICE/ID`. */
import { parseJsonObject, stringOrUndefined } from './fields.ts';
import { REGISTRY_LAYOUT } from './layouts.ts';

/** `ready` instances get traffic. A `failing` one has failed its check, and a `draining` one is about to stop. */
export type InstanceState = 'ready' | 'failing' | 'draining';

/** The fields of a record that observers read. */
export interface InstanceRecord {
  readonly address: string;
  readonly metadata: Readonly<Record<string, unknown>>;
  readonly state: InstanceState;
}

/** The fields of a record that a registration reads before it overwrites the record. */
export interface Ownership {
  /** The random ID of the registration that wrote the record. */
  readonly owner: string | undefined;
  /** The store's revision when that registration began, or NaN. */
  readonly since: number;
  /** Whether an operator has requested a drain. */
  readonly drain: boolean;
}

/** The most bytes of an address and its metadata. Every observer holds a copy. */
export const RECORD_BYTES_MAX = 16 * 1024;
/** The TTL of an instance whose record has none. */
const TTL_MS = 10_000;
const STATES: readonly InstanceState[] = ['ready', 'failing', 'draining'];

export function servicePrefix(service: string): string {
  return `${REGISTRY_LAYOUT.directory}${service}/`;
}

export function instanceKey(service: string, id: string): string {
  return `${servicePrefix(service)}${id}`;
}

/** Validates a parsed record. A requested drain counts as the state `draining`, even before the instance reacts. */
export function toInstanceRecord(value: unknown): InstanceRecord | undefined {
  const { address, metadata, state: storedState, drain } = Object(value) as Record<string, unknown>;
  const state = STATES.find((known) => known === storedState);
  if (typeof address !== 'string' || state === undefined) return undefined;
  return {
    address,
    metadata: typeof metadata === 'object' ? { ...metadata } : {},
    state: drain === true ? 'draining' : state,
  };
}

/** Returns the TTL in a parsed record, in milliseconds. */
export function ttlOfInstance(value: unknown): number {
  const { ttl } = Object(value) as Record<string, unknown>;
  return typeof ttl === 'number' && Number.isFinite(ttl) && ttl > 0 ? ttl : TTL_MS;
}

export function decodeOwnership(text: string | undefined): Ownership {
  const { owner, since, drain } = parseJsonObject(text);
  return { owner: stringOrUndefined(owner), since: typeof since === 'number' ? since : NaN, drain: drain === true };
}

/** Returns the record with a drain request added. All other fields are kept. */
export function withDrainRequest(text: string): string {
  return JSON.stringify({ ...parseJsonObject(text), drain: true });
}
