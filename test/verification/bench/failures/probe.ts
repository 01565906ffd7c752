/**
 * A child process that writes to the healthy members in turn, without waiting for responses. Its gap is the cluster's
 * own recovery. On the event loop of the measured clients, their load would lengthen that gap and so relax the targets.
 */
import { MemberClient } from '../../../harness/cluster-client.ts';
import { serve } from '../../../harness/remote-process.ts';
import { PROBE_KEY, Progress } from './observation.ts';

export type ProbeRequest =
  | {
      readonly kind: 'start';
      readonly endpoints: readonly string[];
      readonly login: { readonly user: string; readonly password: string } | undefined;
    }
  | { readonly kind: 'gap'; readonly from: number; readonly to: number };

const INTERVAL_MS = 50;
const progress = new Progress(false);

serve<ProbeRequest>(async (request) => {
  if (request.kind === 'gap') return progress.longestGap(request.from, request.to);
  const { endpoints, login } = request;
  const clients = endpoints.map((endpoint) => new MemberClient(endpoint));
  if (login !== undefined) for (const client of clients) await client.logIn(login.user, login.password);
  return void setInterval(() => {
    const [next] = clients.reverse();
    next?.put(PROBE_KEY, 'value').then(
      () => progress.record(),
      // Writes fail during an election, which shows as the gap.
      () => undefined,
    );
  }, INTERVAL_MS);
});
