import { execFile } from 'node:child_process';
import { promisify } from 'node:util';
import { expect, it } from 'vitest';

const MODULE = new URL('../../../server/host/startup-gc.ts', import.meta.url).href;

/** Prints how often V8 has marked beside the work: while objects that stay are made under `collectLess`, and then without it. */
const CODE = `
  import { constants, PerformanceObserver } from 'node:perf_hooks';
  import { setImmediate as nextTurn } from 'node:timers/promises';
  import { collectLess } from '${MODULE}';
  let marked = 0;
  const isMarking = ({ detail }) => detail.kind === constants.NODE_PERFORMANCE_GC_INCREMENTAL;
  new PerformanceObserver((list) => (marked += list.getEntries().filter(isMarking).length)).observe({ entryTypes: ['gc'] });
  const kept = [];
  const markedWhile = async (count) => {
    marked = 0;
    for (let number = 0; number < count; number += 1) {
      kept.push({ number, text: 'text ' + number });
      if (number % 10_000 === 0) await nextTurn();
    }
    await nextTurn();
    return marked;
  };
  const collectAsUsual = collectLess();
  const less = await markedWhile(1_000_000);
  collectAsUsual();
  console.log(JSON.stringify([less, (await markedWhile(3_000_000)) > 0]));`;

it('V8 does not mark beside the work while a member loads, and does so again after that', async () => {
  const node = ['--conditions=quorate-source', '--import', 'tsx', '--input-type=module', '--eval', CODE];
  const { stdout } = await promisify(execFile)(process.execPath, node);
  expect(JSON.parse(stdout)).toEqual([0, true]);
});
