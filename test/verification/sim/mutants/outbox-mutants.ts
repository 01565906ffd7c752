/** Mutants of the outbox. Their tests need PostgreSQL. */
import type { Mutant } from './mutant.ts';

const FOLDER = 'client/integrations/outbox';
const file = 'test/client/integrations/outbox/outbox.gate.long.test.ts';

export const OUTBOX_MUTANTS: readonly Mutant[] = [
  {
    name: 'the relay of an outbox keeps the rows of the last batch',
    hazard: 'After a lost response, a batch takes effect twice.',
    test: { file, title: 'lost response after commit' },
    replacements: [
      {
        file: `${FOLDER}/drain.ts`,
        find: 'table.takeOver(await batches.readRecord())',
        replace: 'table.takeOver((await batches.readRecord()).slice(0, 0))',
      },
    ],
  },
  {
    name: 'the relay of an outbox does not compare its record',
    hazard: 'A relay that still believes it leads repeats a batch of its successor.',
    test: { file, title: 'rival before commit' },
    replacements: [
      { file: `${FOLDER}/batches.ts`, find: '.if(cmp(key).modRevision.equals(this.#recordRevision))', replace: '' },
    ],
  },
  {
    name: 'an outbox numbers its rows when they are written',
    hazard: 'The transaction that has written first takes effect first, although it has committed last.',
    test: { file, title: 'in the order of the commits' },
    replacements: [{ file: `${FOLDER}/migration.ts`, find: 'INITIALLY DEFERRED', replace: 'INITIALLY IMMEDIATE' }],
  },
  {
    name: 'the relay of an outbox lets a job pass the hold of its group',
    hazard: 'A new job overtakes the held jobs of its group.',
    test: { file, title: 'holds only the full group' },
    replacements: [{ file: `${FOLDER}/drain.ts`, find: 'hasHolds ? page.flatMap(holdsAhead) : []', replace: '[]' }],
  },
];
