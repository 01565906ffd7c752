/**
 * Checks a list-append history for strict serializability, following Elle (Kingsbury and Alvaro, VLDB 2020). Elements
 * are unique, so the lists reveal the dependencies between transactions, and a dependency cycle is an anomaly. The
 * anomaly names (G0, G1c, G-single, G2) are Adya's.
 */
import { type Claim, claimsOf } from './append-cycles-claims.ts';
import { describeRecord } from './append-cycles-describe.ts';
import { Findings } from './append-cycles-findings.ts';
import { withoutMissing } from './append-cycles-missing.ts';
import { ordersOf } from './append-cycles-orders.ts';
import { analyzeReads } from './append-cycles-seen.ts';
import type { Edge } from './append-graph.ts';
import { type Cycle, shortCycles } from './append-graph-cycles.ts';
import { graphOf } from './append-graph-edges.ts';
import type { AppendRecord } from './append-op.ts';

/** The description of a cycle is truncated to this many characters. */
const cycleTextMax = 4_000;

/** Returns one message for each anomaly, or an empty array if the history is valid. */
export function checkAppendCycles(records: readonly AppendRecord[]): readonly string[] {
  const findings = new Findings();
  for (const [place, record] of records.entries()) {
    if (record.endMs >= record.startMs) continue;
    findings.add(`time ${place}`, () => `invalid history: ${describeRecord(record)} ends before it starts`);
  }
  const seen = analyzeReads(records, findings);
  const claims: Claim[] = [];
  for (const record of seen.happened) claims.push(...claimsOf(record, seen, findings));
  const orders = withoutMissing(ordersOf(seen, claims, findings), seen, findings);
  const graph = graphOf(seen, orders);
  const startOf = (node: number): number => seen.happened[node]?.startMs ?? 0;
  // Start with the edges that point furthest back in time, because they are the most likely cause.
  const cycles = shortCycles(graph, ({ from, to }) => startOf(to) - startOf(from));
  return [...findings.messages, ...cycles.map((cycle) => describeCycle(cycle, seen.happened))];
}

function describeCycle(cycle: Cycle, happened: readonly AppendRecord[]): string {
  const edges = joined(cycle);
  const names = new Map(edges.map(({ from }, place) => [from, `T${place + 1}`]));
  const steps = edges.map(({ kind, about, to }) => `-${[kind, about].join(' ').trimEnd()}-> ${names.get(to)}`);
  const meanings = [...names].map(([node, name]) => {
    const record = happened[node];
    return `${name} = ${record === undefined ? '?' : describeRecord(record)}`;
  });
  const text = `${nameOf(edges)}: T1 ${steps.join(' ')}; ${meanings.join('; ')}`;
  return text.length > cycleTextMax ? `${text.slice(0, cycleTextMax)}...` : text;
}

/** Removes auxiliary nodes from a cycle by merging each `on` edge into the preceding edge. */
function joined(cycle: Cycle): readonly Edge[] {
  const edges: Edge[] = [];
  for (const edge of cycle) {
    const before = edges.at(-1);
    if (edge.kind !== 'on' || before === undefined) edges.push(edge);
    else edges[edges.length - 1] = { ...before, to: edge.to, about: edge.about || before.about };
  }
  return edges;
}

function nameOf(edges: Cycle): string {
  const has = (...kinds: readonly string[]): number => edges.filter(({ kind }) => kinds.includes(kind)).length;
  const withReads = has('wr') > 0 ? 'G1c' : 'G0';
  const name = has('rw') === 0 ? withReads : has('rw') === 1 ? 'G-single' : 'G2';
  return has('clock', 'client') > 0 ? `${name} in real time` : name;
}
