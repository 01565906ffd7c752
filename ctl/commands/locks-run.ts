/** `locks run`: runs a command while holding a mutex. */
import type { Grant } from '../../client/index.ts';
import type { Command } from './command.ts';
import { type Holding, runHolding } from './run-holding.ts';

export const run: Command = (call) => {
  const [name = ''] = call.args;
  return runHolding(call, {
    kind: 'mutex',
    noun: 'lock',
    acquire: async (client, options) => holdingOf(await client.mutex(name).acquire(options)),
    async tryAcquire(client, options) {
      const grant = await client.mutex(name).tryAcquire(options);
      return grant === null ? undefined : holdingOf(grant);
    },
  });
};

function holdingOf(grant: Grant): Holding {
  return { grant, release: (options) => grant.release(options) };
}
