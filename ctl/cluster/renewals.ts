/** Finds the clients that keep leases alive. Only Quorate's leader tracks this, so every given member is queried. */
import type { Admin } from '@quorate/client';

export interface Renewal {
  readonly ageMs: number;
  /** The address of the client that sent the keepalive, as seen by the member that received it. */
  readonly caller: string;
}

const TIMEOUT_MS = 1_000;
const LEASES_MAX = 1_000;

/** Returns the last keepalive by lease ID, for the first 1,000 leases. Empty if no Quorate leader responds. */
export async function readRenewals(
  admin: Admin,
  leases: readonly string[],
  addresses: readonly string[] = admin.endpoints,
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
