/** `elections run`: runs a command during one term as the leader of an election. */
import type { Client } from '../../client/index.ts';
import { ignore, toFailure } from '../core/failure.ts';
import { isInUse, readGrantPage } from '../inspect/grants.ts';
import type { Command } from './command.ts';
import { type Holding, type HoldOptions, runHolding } from './run-holding.ts';

export const run: Command = (call) => {
  const [name = ''] = call.args;
  const value = call.opts.text('value') ?? '';
  const fullName = Buffer.from(`${call.opts.text('namespace') ?? ''}election/${name}`);
  const acquire = async (client: Client, options: HoldOptions): Promise<Holding> => {
    const term = await client.election(name).campaign({ ...options, value });
    return { grant: term, release: (limits) => term.resign(limits) };
  };
  /** Resolves with undefined if the user may not read the election. */
  const isTaken = async ({ admin }: Client): Promise<boolean | undefined> =>
    (await readGrantPage(admin, { name: fullName }).catch(ignore('PERMISSION_DENIED')))?.queues.some(isInUse);
  return runHolding(call, {
    kind: 'election',
    noun: 'election',
    acquire,
    // A campaign always waits. The read after its timeout distinguishes a faster rival from an unreachable cluster.
    async tryAcquire(client, options) {
      if ((await isTaken(client)) === true) return undefined;
      return acquire(client, options).catch(async (error: unknown) => {
        if (toFailure(error).code !== 'DEADLINE_EXCEEDED' || (await isTaken(client)) === false) throw error;
        return undefined;
      });
    },
  });
};
