/** A child process of the `idle` benchmark. Each of its clients holds a lock and watches a key that never changes. */
import { countLost, type Holder } from '../../../harness/held-locks.js';
import { serve } from '../../../harness/remote-process.js';
import { importSdk } from '../clients.js';
import { SILENT } from './application.js';

export type IdleRequest =
  | { readonly kind: 'add'; readonly checkout: string; readonly endpoints: readonly string[]; readonly name: string }
  | { readonly kind: 'countLost' };

// tsx enables source maps, which would make the clients' errors more expensive than in an application.
process.setSourceMapsEnabled(false);

let holders: Holder[] = [];

serve<IdleRequest>(async (request) => {
  if (request.kind === 'countLost') {
    const counts = { held: holders.length, lost: await countLost(holders) };
    holders = holders.filter(({ lock }) => lock.state !== 'lost');
    return counts;
  }
  const client = await (await importSdk(request)).connect(request.endpoints, {
    logger: SILENT,
    connectTimeout: 30_000,
  });
  holders.push({ client, lock: await client.mutex(request.name).acquire() });
  const batches = client.watch(request.name)[Symbol.asyncIterator]();
  // The first batch is `synced`. The second call keeps waiting for events, as an application's loop does.
  await batches.next();
  return void batches.next();
});
