/** Measures the time from a holder's failure until a waiting successor has committed a write. */
import { setTimeout as delay } from 'node:timers/promises';
import { TTL_SECONDS } from '../contender.ts';
import { invalidResult } from '../lineup.ts';
import type { Holder } from './holder.ts';
import { type Form, FORMS, type HoldOptions, type Locker, openLocker, readBalance } from './lockers.ts';
import { formatCount, formatSpread, resetAccounts, type Row, type Testbed } from './testbed.ts';

const LIMIT_MS = 5_000;
/** A successor that has waited for this long counts as blocked. */
const WAIT_MS_MAX = 3 * LIMIT_MS;
/** Each cell has this many holder processes, which fail at evenly spaced points of Quorate's keepalive interval. */
const TRIALS = 3;
/** The pause between two queries of a hung holder's process. */
const STEP_MS = 500;
/** The trials overlap, and start this far apart so that they rarely compete for the CPU. */
const STAGGER_MS = 100;
/** The balance that each write sets. */
const BALANCES = { holder: 1, successor: 2, lateWrite: 3 } as const;

interface Scenario {
  readonly title: string;
  readonly fault: 'crash' | 'hang' | 'polling hang' | 'freeze';
  readonly options: HoldOptions;
  readonly forms: readonly Form[];
}

const LIMITED = { options: { limitMs: LIMIT_MS }, forms: FORMS };
const SCENARIOS: readonly Scenario[] = [
  { title: 'holder crashes', fault: 'crash', options: {}, forms: FORMS },
  {
    title: 'holder crashes, `releaseOnDisconnect`',
    fault: 'crash',
    options: { releaseOnDisconnect: true },
    forms: ['quorate'],
  },
  { title: 'holder hangs in a call', fault: 'hang', ...LIMITED },
  { title: 'holder hangs in a polling loop', fault: 'polling hang', ...LIMITED },
  { title: "holder's process freezes", fault: 'freeze', ...LIMITED },
];

interface Trial {
  readonly scenario: Scenario;
  readonly form: Form;
  readonly holder: Holder;
  /** The account of the hold that fails. */
  readonly account: number;
  /** The account of a second hold in the same process, which keeps working during a hang. */
  readonly neighbor: number;
  /** The time from the grant to the fault. */
  readonly healthyMs: number;
}

interface Outcome extends Pick<Trial, 'scenario' | 'form'> {
  /** Undefined if the successor was still blocked after `WAIT_MS_MAX`. */
  readonly takeoverMs: number | undefined;
  /** Whether the former holder could still write after the takeover. */
  readonly hasWrittenLate: boolean;
}

export async function measureTakeovers(testbed: Testbed): Promise<readonly Row[]> {
  await resetAccounts(testbed);
  const trials = await startHolders(testbed);
  const { addresses } = testbed.holders;
  const successors = {
    advisory: await openLocker('advisory', addresses),
    shared: await openLocker('shared', addresses),
    quorate: await openLocker('quorate', addresses),
  };
  const outcomes = await Promise.all(
    trials.map(async (trial, index) => {
      await delay(index * STAGGER_MS);
      return runTrial(testbed, trial, successors[trial.form]);
    }),
  );
  await Promise.all(Object.values(successors).map((successor) => successor.close()));
  return [...SCENARIOS.map((scenario) => takeoverRow(scenario, outcomes)), lateWriteRow(outcomes)];
}

async function startHolders({ holders }: Testbed): Promise<readonly Trial[]> {
  const trials: Trial[] = [];
  for (const scenario of SCENARIOS) {
    const keepaliveMs = (scenario.options.limitMs ?? TTL_SECONDS * 1_000) / 3;
    for (const form of scenario.forms) {
      const started = await Promise.all(Array.from({ length: TRIALS }, () => holders.start(form, scenario.options)));
      for (const [index, holder] of started.entries()) {
        const account = 2 * trials.length;
        const healthyMs = (keepaliveMs * (index + 0.5)) / TRIALS;
        trials.push({ scenario, form, holder, account, neighbor: account + 1, healthyMs });
      }
    }
  }
  return trials;
}

async function runTrial(testbed: Testbed, trial: Trial, successor: Locker): Promise<Outcome> {
  const { scenario, form, holder, account, neighbor } = trial;
  await holder.call({ kind: 'acquire', accounts: [account, neighbor] });
  const takeover = takeOver(trial, successor);
  const isTakenOverWithin = (ms: number): Promise<boolean> =>
    Promise.race([takeover.then(() => true), delay(ms, false)]);
  await isTakenOverWithin(trial.healthyMs);
  await holder.call({ kind: 'write', account, balance: BALANCES.holder });

  // A hang needs no action: the hold waits for its next request, which does not come.
  const faultAt = performance.now();
  if (scenario.fault === 'crash') holder.end('SIGKILL');
  if (scenario.fault === 'freeze') holder.end('SIGSTOP');
  const isProcessRunning = scenario.fault === 'hang' || scenario.fault === 'polling hang';
  while (!(await isTakenOverWithin(STEP_MS))) {
    if (performance.now() - faultAt > WAIT_MS_MAX) {
      holder.end('SIGKILL');
      await takeover;
      return { scenario, form, takeoverMs: undefined, hasWrittenLate: false };
    }
    if (isProcessRunning) await holder.call({ kind: 'write', account: neighbor, balance: BALANCES.holder });
    if (scenario.fault === 'polling hang') await holder.call({ kind: 'poll', account });
  }
  const takeoverMs = (await takeover) - faultAt;
  if (takeoverMs < earliestTakeoverMs(scenario)) {
    throw invalidResult(
      form,
      `${scenario.title}: the lock ended before its limit, after ${formatCount(takeoverMs)} ms`,
    );
  }
  const hasWrittenLate = scenario.fault !== 'crash' && (await writesLate(testbed, trial));
  if (hasWrittenLate && form !== 'shared') throw invalidResult(form, `${scenario.title}: two holders wrote`);
  return { scenario, form, takeoverMs, hasWrittenLate };
}

/** An earlier takeover shows that the limit began before the fault, as on an overloaded machine. */
function earliestTakeoverMs({ fault }: Scenario): number {
  if (fault === 'crash') return 0;
  // The TTL counts from the last keepalive, which is up to a third of the TTL before the freeze.
  if (fault === 'freeze') return (LIMIT_MS * 2) / 3 - STEP_MS;
  return LIMIT_MS - STEP_MS;
}

/** Waits for the lock, and returns the time at which the successor has committed its write. */
async function takeOver({ scenario, form, account }: Trial, successor: Locker): Promise<number> {
  const hold = await successor.acquire(account);
  if ((await hold.read()) !== BALANCES.holder) {
    throw invalidResult(form, `${scenario.title}: the successor did not read the holder's last write`);
  }
  await hold.write(BALANCES.successor);
  const committedAt = performance.now();
  await hold.release();
  return committedAt;
}

/** Lets the former holder continue with a write, and returns whether that write has replaced the successor's. */
async function writesLate({ database }: Testbed, { holder, account }: Trial): Promise<boolean> {
  holder.end('SIGCONT');
  const isAcknowledged = await holder.call({ kind: 'write', account, balance: BALANCES.lateWrite }).then(
    () => true,
    () => false,
  );
  return isAcknowledged || (await readBalance(database, account)) !== BALANCES.successor;
}

function takeoverRow(scenario: Scenario, outcomes: readonly Outcome[]): Row {
  const row: Row = { title: `Takeover, ms: ${scenario.title}`, cells: {} };
  for (const form of scenario.forms) {
    const trials = outcomes.filter((outcome) => outcome.scenario === scenario && outcome.form === form);
    const times = trials.flatMap(({ takeoverMs }) => takeoverMs ?? []);
    if (times.length === 0) row.cells[form] = `over ${formatCount(WAIT_MS_MAX)}`;
    else if (times.length === trials.length) row.cells[form] = formatSpread(times);
    else throw invalidResult(form, `${scenario.title}: only ${times.length} of ${trials.length} successors took over`);
  }
  return row;
}

function lateWriteRow(outcomes: readonly Outcome[]): Row {
  const row: Row = { title: 'Write of a former holder after the takeover', cells: {} };
  for (const form of FORMS) {
    const isAccepted = outcomes.some((outcome) => outcome.form === form && outcome.hasWrittenLate);
    row.cells[form] = isAccepted ? 'accepted' : 'rejected';
  }
  return row;
}
