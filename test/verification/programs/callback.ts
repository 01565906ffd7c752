/** The callback of every recipe: it acts out a behavior, and records what happens. */
import { codeOfError } from '../../harness/error-codes.ts';
import { takeDueBlock, writeInBlock } from './blocks.ts';
import { checkLoss, checkOwnership, checkStart, type Invocation } from './checks.ts';
import { closeAfterWork, registerCloser } from './closers.ts';
import { APPROVAL_KEY } from './inputs.ts';
import { runLoop } from './loops.ts';
import { type Behavior, RECORDED, uses } from './plan.ts';
import { mayHaveQuit, quitsNow, seesStop } from './quits.ts';
import { checkProgress, checkStall, hangsForGood, reportProgress } from './stalls.ts';
import { runNested, takeStep } from './steps.ts';
import { type Call, callsFor, OwnError, type Work, type World } from './world.ts';

const STEP_MS = 2_000;
const CALM: Behavior = { ms: 0, obeys: 'stopSignal' };

/** Resolves with the index of the call in its service, or with undefined if the work has quit. */
export function runCallback(world: World, invocation: Invocation, work: Work): Promise<number | undefined> {
  const { app, service, calls } = invocation;
  // The behavior does not depend on the order of the items, which can differ between releases.
  const turn = work.item + callsFor(service, work.item).length;
  const behavior = (!world.isCalm && service.behaviors[turn % service.behaviors.length]) || CALM;
  // A retry can replace the signals of a handle.
  const { signal, stopSignal, lostSignal } = work.signals;
  const call: Call = {
    ...work,
    signals: { signal, stopSignal, lostSignal },
    app,
    service,
    lost: lostSignal ?? signal,
    startedAt: world.now,
    progressAt: world.now,
  };
  world.cluster.note(
    `${app.name} starts ${service.name}/${work.item} with token ${work.owner.token}: ${JSON.stringify(behavior)}`,
  );
  checkStart(world, call);
  service.calls.push(call);
  calls.push(call);
  void runLoop(world, call, behavior);
  if (!behavior.untraced) return record(world, call, behavior);
  // V8 follows a promise's own `resolve` function, but not a function that calls it.
  return new Promise((resolve, reject) => void record(world, call, behavior).then((index) => resolve(index), reject));
}

async function record(world: World, call: Call, behavior: Behavior): Promise<number | undefined> {
  const { app, service, lost } = call;
  const onLost = (): void => {
    call.lostAt = world.now;
    checkStall(world, call);
    checkLoss(world, call);
  };
  lost.addEventListener('abort', onLost);
  try {
    await act(world, call, behavior);
    const hasQuit = call.hasSeenStop === true && call.isFinished !== true;
    // The result of a `once` function and the commit of an acknowledgement show that the work is complete.
    const isProven =
      service.recipe === 'once' ? !hasQuit : !hasQuit && behavior.end === 'commit' && call.commit !== undefined;
    call.isInterrupted = uses(service, RECORDED) && mayHaveQuit(call) && !isProven;
    call.isSuccess = call.isFinished === true && !lost.aborted && !call.isInterrupted;
    return hasQuit ? undefined : service.calls.indexOf(call);
  } catch (error) {
    call.error = error;
    call.hasTimedOutConnected = codeOfError(error) === 'DEADLINE_EXCEEDED' && app.client.state === 'connected';
    if (error instanceof TypeError) world.report('type-error', service, error.stack);
    throw error;
  } finally {
    call.endedAt = world.now;
    lost.removeEventListener('abort', onLost);
    const end = call.error ? codeOfError(call.error) : call.isFinished ? 'finished' : 'unfinished';
    world.cluster.note(
      `${app.name} ends ${service.name}/${call.item}: ${end} (${app.client.state}${lost.aborted ? ', aborted' : ''})`,
    );
  }
}

async function act(world: World, call: Call, behavior: Behavior): Promise<void> {
  const { app, service, signals } = call;
  const { obeys, quits, step, end } = behavior;
  let hasQuit = false;
  const isOver = (): boolean => hasQuit || app.isTornDown === true;
  const pause = async (ms: number): Promise<void> => {
    await app.process.sleep(ms);
    checkOwnership(world, call);
    if (call.endedAt === undefined) checkProgress(world, call);
  };
  const workFor = async (ms: number, obeyed = signals): Promise<void> => {
    await pause(ms);
    if (app.isTornDown) return;
    hasQuit = quits !== undefined && (await quitsNow(call, quits));
    if (hasQuit) return;
    if (obeys && !quits) obeyed[obeys]?.throwIfAborted();
    const blockMs = takeDueBlock(world, call);
    if (blockMs !== undefined) await writeInBlock(world, call, blockMs);
    if (step) await takeStep(world, call, step);
    if (behavior.reports || world.isCalm) reportProgress(world, call);
  };

  registerCloser(world, call, behavior);
  await runNested(call, behavior.nest, async (inner) => {
    await workFor(1);
    for (let ms = 0; ms < behavior.ms && !world.isCalm && !isOver(); ms += STEP_MS)
      await workFor(STEP_MS, behavior.obeysInner ? inner : signals);
    call.hasWorked = end !== 'throw' && !isOver();
  });
  if (hasQuit) return;
  if (end === 'throw') throw new OwnError();
  call.hangs = end === 'hang';
  while (call.hangs && (!world.isCalm || hangsForGood(world, call))) await pause(STEP_MS);
  if (app.isTornDown || (end === 'watch' && !(await isApproved(call)))) return;
  const runsUntilStopped = uses(service, ['lead', 'partitions', 'workSet']) && !end && !behavior.close;
  while (runsUntilStopped && !seesStop(call)) await workFor(STEP_MS);
  checkOwnership(world, call);
  call.isFinished = true;
  if (end === 'commit') await call.commit?.(world.product.put('output', ''));
  await closeAfterWork(world, call, behavior);
}

/** Returns false if the loop ends without an event, which an application would mistake for the approval. */
async function isApproved({ app }: Call): Promise<boolean> {
  for await (const _ of app.client.watch(APPROVAL_KEY)) return true;
  return false;
}
