/**
 * Warns of a name that may select another lock than the user intends. The command keeps its meaning, because the name
 * may be intended, and other clients may hold the lock under it.
 */
import type { Admin } from '../../client/index.ts';
import { APPLICATION_KINDS, looksLikeFullName } from '../../common/lock-names.ts';
import { type QueueKind, splitFullName } from '../inspect/grants.ts';
import { conflictText, isConflict, readEtcdUses, readNameUses, usesText } from '../inspect/name-conflicts.ts';
import { argumentsText } from '../output/suggestion.ts';
import type { Call } from './command.ts';

/** Warns if a command that adds `KIND/` to its argument has received a full name, as the lists print it. */
export function warnOfFullName(call: Call, kind: QueueKind): void {
  const [name = ''] = call.args;
  const kinds = kind === 'cron' ? [kind] : APPLICATION_KINDS;
  const full = looksLikeFullName(name, kinds) ? splitFullName(name, kinds) : undefined;
  if (full === undefined) return;
  const own = call.opts.text('namespace') ?? '';
  const namespace = full.namespace.startsWith(own) ? full.namespace : own + full.namespace;
  const words = argumentsText([full.name], { namespace });
  // In a `run` command, `--` starts the program, so the name cannot follow it.
  const advice = full.kind === kind && !full.name.startsWith('-') ? `. For ${name}, pass ${words}` : '';
  warn(call, `${JSON.stringify(name)} looks like a full name, but this command uses ${own}${kind}/${name}${advice}`);
}

/**
 * Warns if the name that a command acquires is held as another kind of lock. It omits etcd's locks, because the member
 * would log a denial for every run of a user who may access only the lock.
 */
export async function warnOfOtherKinds(call: Call, admin: Admin, kind: QueueKind): Promise<void> {
  const uses = await readNameUses(admin, call.opts.text('namespace') ?? '', call.args[0] ?? '');
  const others = uses.filter((use) => use.kind !== kind);
  if (others.length > 0) warn(call, `this ${kind} does not exclude the other holders of its name: ${usesText(others)}`);
}

/** Warns if the name or full name that a command shows is held as different kinds of lock. */
export async function warnOfConflict(call: Call): Promise<void> {
  const [text = ''] = call.args;
  const { admin, namespace: own } = await call.cluster();
  const full = splitFullName(text, APPLICATION_KINDS);
  for (const { namespace, name } of [{ namespace: '', name: text }, ...(full === undefined ? [] : [full])]) {
    const ofEtcd = readEtcdUses(admin, own + namespace + name).catch(() => []);
    const uses = [...(await readNameUses(admin, own + namespace, name)), ...(await ofEtcd)];
    if (isConflict(uses)) warn(call, `${conflictText({ name, uses })}. They do not exclude each other`);
  }
}

function warn({ output }: Call, text: string): void {
  output.note(`quoratectl: warning: ${text}`);
}
