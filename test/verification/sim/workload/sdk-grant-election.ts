/** Election candidates and observers. Checks that one candidate's terms never overlap and observers never go back. */
import type { Election } from '../../../../client/recipes/elections/election.ts';
import { chance, pick } from './draw.ts';
import type { SdkGrantWorker } from './sdk-grant-worker.ts';
import { ELECTION } from './sdk-grant-actions.ts';
import type { SdkHolding } from './sdk-grant-process.ts';

const NAMES = [`election/${ELECTION}`] as const;

class TermFailed extends Error {
  override readonly name = 'TermFailed';
}

/** Campaigns repeatedly with one `Election` object until the run ends. */
export async function campaign(worker: SdkGrantWorker): Promise<void> {
  const { instance, random, who } = worker;
  const election = instance.client.election(ELECTION);
  const terms = { open: 0 };
  do {
    await lead(worker, election, terms);
    await instance.pause(random.below(2 * instance.args.mix.thinkMs));
  } while (!worker.isOver);
  instance.args.deps.trace(`${who} campaigns no more`);
}

/** Makes one `lead` call, which returns when a term completes without losing leadership. */
async function lead(worker: SdkGrantWorker, election: Election, terms: { open: number }): Promise<void> {
  const { instance, random, who } = worker;
  const { tally, findings, mix, deps } = instance.args;
  const { ttl, priority, lockDelay, signal } = worker.options();
  const stopTimeout = pick(random, mix.stopTimeoutsMs);
  const options = { ttl, priority, lockDelay, signal, value: who, stopTimeout, ...worker.reading(NAMES) };
  let last: SdkHolding | undefined;
  let isFailure = false;
  const isOverrun = terms.open > 0;
  try {
    await election.lead(async (term) => {
      if (last !== undefined) deps.held.untrack(last);
      if (terms.open > 0)
        findings.add('sdk-lead', `${who}: term ${term.token} begins, and the work of the last one goes on`);
      terms.open += 1;
      tally.add('sdk terms');
      last = instance.hold(who, NAMES, term, true);
      try {
        await worker.work(last, term);
        last.isBusy = false;
        if (chance(random, 10)) await term.resign();
        isFailure = chance(random, 15);
        if (isFailure) throw new TermFailed();
      } finally {
        last.isBusy = false;
        terms.open -= 1;
      }
    }, withoutUndefined(options));
    if (isFailure) findings.add('sdk-lead', `${who}: the last term threw, but lead() resolved`);
    tally.add('sdk terms to the end');
  } catch (error) {
    if (error instanceof TermFailed && isFailure) tally.add('sdk terms failed');
    else judge(worker, error, { isOverrun, open: terms.open });
  }
  if (last !== undefined) deps.held.untrack(last);
}

function judge(
  { instance, who }: SdkGrantWorker,
  error: unknown,
  { isOverrun, open }: { isOverrun: boolean; open: number },
): void {
  const code = instance.rejected(`${who} lead`, error, 'TERM_OVERRUN', ...(isOverrun ? ['GRANT_OWNED'] : []));
  if (code !== 'TERM_OVERRUN') return;
  instance.args.tally.add('sdk terms overrun');
  if (open > 1) instance.args.findings.add('sdk-lead', `${who}: TERM_OVERRUN reported with ${open} open terms`);
}

/** Removes undefined properties, which the option types do not allow. */
function withoutUndefined<T extends object>(options: T): { [Key in keyof T]: Exclude<T[Key], undefined> } {
  return Object.fromEntries(Object.entries(options).filter(([, value]) => value !== undefined)) as never;
}

/** Observes the election, and checks that each observed state is in the log and later than the previous one. */
export async function observe(worker: SdkGrantWorker): Promise<void> {
  const { instance, who } = worker;
  const { deps, findings, tally } = instance.args;
  let place = -1;
  try {
    for await (const seen of instance.client.election(ELECTION).observe({ signal: instance.quieted })) {
      const text = seen === null ? '' : `${seen.term} ${Buffer.from(seen.leader.value).toString('latin1')}`;
      tally.add('sdk observations');
      deps.trace(`${who} sees ${text}`);
      const found = deps.held.positionOf(NAMES[0], text, place + 1);
      if (found === undefined)
        findings.add('sdk-observed', `${who}: observed "${text}", which is not in the log after position ${place}`);
      place = found ?? place;
    }
  } catch (error) {
    instance.rejected(`${who} observe`, error);
  }
}
