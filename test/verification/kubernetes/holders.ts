/** Clients that hold one lock each during a fault. They reach the Service through the kube-proxy of their node. */
import { type ChildProcess, spawn } from 'node:child_process';
import { join } from 'node:path';
import type { AcquireOptions } from '../../../client/index.ts';
import type { HoldersPlan, HoldersReport } from './holders-process.ts';
import type { Installation } from './installation.ts';
import { networkOf } from './node.ts';

/** The Service picks a random pod per connection. All of 18 holders miss one pod in one run of 1,500. */
const HOLDERS = 18;

interface Holding {
  /** The clients run on the nodes of these pods. */
  readonly beside: readonly string[];
  readonly options?: AcquireOptions;
  readonly gapMsMax?: number;
}

/** Runs `fault`, and returns a summary. The step fails if a lock is lost, or a client cannot write for `gapMsMax`. */
export async function whileHolding(
  installation: Installation,
  { beside, options = {}, gapMsMax = Infinity }: Holding,
  fault: () => Promise<unknown>,
): Promise<string> {
  const target = await installation.connectArguments();
  const nodes = await Promise.all(beside.map((pod) => installation.nodeOf(pod)));
  const command = [process.execPath, ...process.execArgv, join(import.meta.dirname, 'holders-process.ts')];
  const children = nodes.map((node) =>
    spawn('nsenter', [`--net=${networkOf(node)}`, ...command], { stdio: ['ignore', 'inherit', 'inherit', 'ipc'] }),
  );
  try {
    const plan = { target, options, count: HOLDERS / nodes.length };
    await Promise.all(children.map((child) => request(child, { ...plan, prefix: `holders/${child.pid}` })));
    await fault();
    const reports = await Promise.all(children.map((child) => request<HoldersReport>(child, 'report')));
    const lost = reports.reduce((sum, report) => sum + report.lost, 0);
    const gapMs = Math.round(Math.max(...reports.flatMap(({ gapsMs }) => gapsMs)));
    const summary = `${lost} of ${HOLDERS} locks lost, longest gap of their holders ${gapMs} ms`;
    if (lost > 0 || gapMs > gapMsMax) installation.missedLimits.push(summary);
    return summary;
  } finally {
    for (const child of children) child.kill();
  }
}

function request<Response>(child: ChildProcess, message: HoldersPlan | 'report'): Promise<Response> {
  return new Promise((resolve, reject) => {
    child.once('message', (response) => resolve(response as Response));
    child.once('error', reject).once('exit', (code) => reject(new Error(`the holders exited with ${code}`)));
    child.send(message);
  });
}
