/** Parses and formats lease IDs, and finds the clients that keep leases alive. */
import type { Admin } from '../../client/index.ts';
import { DiagnosisDefinition, type LeaseOwner } from '../../proto/gen/quorate/v1/diagnosis.ts';
import { formatDuration } from '../core/duration.ts';
import { usageError } from '../core/failure.ts';

/** Parses a non-zero hexadecimal lease ID as the protocol's signed integer. Leading zeros are optional. */
export function parseLeaseId(what: string, text: string): bigint {
  const digits = text.replace(/^0x/i, '');
  const id = /^[0-9a-f]{1,16}$/i.test(digits) ? BigInt(`0x${digits}`) : 0n;
  if (id !== 0n) return BigInt.asIntN(64, id);
  throw usageError(`${what} must be a hexadecimal ID, not ${JSON.stringify(text)}`);
}

export interface Renewal {
  readonly ageMs: number;
  /** The address of the client that sent the keepalive, as seen by the member that received it. */
  readonly caller: string;
}

const TIMEOUT_MS = 1_000;
const LEASES_MAX = 1_000;

/**
 * Returns the last keepalive by lease ID, for the first 1,000 leases. Only Quorate's leader tracks keepalives, so all
 * `addresses` are queried. Empty if no such leader responds.
 */
export async function readRenewals(
  admin: Admin,
  leases: readonly string[],
  addresses: readonly string[],
): Promise<ReadonlyMap<string, Renewal>> {
  if (leases.length === 0) return new Map();
  const ids = leases.slice(0, LEASES_MAX);
  const results = await Promise.all(
    addresses.map((endpoint) =>
      admin.diagnosis.renewals(ids, { endpoint, timeout: TIMEOUT_MS }).catch(() => undefined),
    ),
  );
  const renewals = results.find((result) => result !== undefined) ?? [];
  return new Map(renewals.map(({ lease, ageMs, caller }) => [lease, { ageMs, caller }]));
}

/** Returns the client and the user that granted a lease. Undefined without the root role, and from etcd or release 0.11. */
export async function readLeaseOwner(admin: Admin, lease: bigint): Promise<LeaseOwner | undefined> {
  const call = admin.rpc.read(DiagnosisDefinition, 'renewals', { leases: [lease] }, { timeout: TIMEOUT_MS });
  return (await call.catch(() => undefined))?.response.owners[0];
}

export function renewalText(renewal: Renewal | undefined): string | undefined {
  return renewal && `${formatDuration(renewal.ageMs)} ago, by ${renewal.caller}`;
}
