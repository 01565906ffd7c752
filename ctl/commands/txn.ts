/** The `txn` command, which runs a transaction script from stdin. */
import { jsonText, oneLine } from '../output/text.js';
import type { Command } from './command.js';
import { parseTxn } from './txn-script.js';

export const txn: Command = async ({ output, host, cluster }) => {
  const { conditions, success, failure } = parseTxn(await host.readInput());
  const client = await (await cluster()).client();
  const { ok, revision, results } = await client
    .txn()
    .if(...conditions)
    .then(...success)
    .else(...failure)
    .commit();
  const lines = results.map((result) => jsonText(result));
  await output.show({
    json: { ok, revision, results },
    text: () => [ok ? 'the conditions hold' : 'a condition does not hold', ...lines].map(oneLine).join('\n'),
    raw: () => lines.map((line) => `${line}\n`).join(''),
  });
  return ok ? 'done' : 'conditionFalse';
};
