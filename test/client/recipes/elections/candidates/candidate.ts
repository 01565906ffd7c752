/** A candidate process that campaigns forever, and reports the intervals in which the SDK confirmed its leadership. */
import { setTimeout as delay } from 'node:timers/promises';
import { connect, isQuorateError, type Term } from '../../../../../client/index.ts';
import { monotonicMs } from '../../../../harness/monotonic.ts';
import type { CandidateConfig, FromCandidate } from './messages.ts';

const CHECK_MS = 5;
const REPORT_MS = 50;
const RETRY_MS = 200;
const CONNECT_MS = 60_000;

const report = (message: FromCandidate): void => void process.send?.(message);
const order = JSON.parse(process.argv[2] ?? '{}') as CandidateConfig;
const client = await connect(order.endpoints.join(), { name: order.name, connectTimeout: CONNECT_MS });
report({ kind: 'ready' });
for (;;) {
  try {
    await client.election(order.election).lead(lead, { ttl: order.ttlMs, value: order.name });
  } catch (error) {
    // After a failed resignation or an expired session, campaign again.
    if (!isQuorateError(error)) throw error;
  }
  await delay(RETRY_MS);
}

async function lead(term: Term): Promise<void> {
  const { token } = term;
  const endsAt = monotonicMs() + order.termMs * (0.5 + Math.random());
  let from: number | undefined;
  let reportedAt = 0;
  while (!term.signal.aborted && monotonicMs() < endsAt) {
    // Read the time before the check, so that a pause between the two cannot extend the reported term.
    const now = monotonicMs();
    if (!holds(term)) break;
    from ??= now;
    if (now - reportedAt >= REPORT_MS) {
      report({ kind: 'led', token, from, to: now });
      reportedAt = now;
    }
    await delay(CHECK_MS);
  }
  report({ kind: 'ended', token, how: term.state === 'lost' ? 'lost' : 'resigned' });
}

function holds(term: Term): boolean {
  try {
    term.assertHeld();
    return true;
  } catch {
    return false;
  }
}
