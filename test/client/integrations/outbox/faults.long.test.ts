import { describe, it } from 'vitest';
import { requireDatabase } from '../fence/databases.ts';
import { expectExactlyOnce, FAULTS, STEPS } from './faults.ts';
import { openOutbox, usePostgres } from './fixture.ts';

describe.skipIf(!requireDatabase('postgres'))('the relay of an outbox', () => {
  const port = usePostgres();
  const moments = STEPS.flatMap((step) => (['before', 'after'] as const).map((when) => [when, step] as const));

  describe.each(FAULTS)('applies each row once and in order with a %s', (fault) => {
    it.each(moments)('%s %s', async (when, step) => {
      await expectExactlyOnce(await openOutbox(port()), { fault, when, step });
    });
  });
});
