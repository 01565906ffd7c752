/** A dependency graph of transactions, and its strongly connected components. */

/**
 * The kind of an edge from A to B. `ww`: B appended directly after A. `wr`: B read A's append as the last element.
 * `rw`: A read the list as it was before B's append. `clock`: A completed before B was invoked. `client`: A and B are
 * consecutive calls of one client. `on`: the edge leaves an auxiliary node, which replaces many direct edges.
 */
export type EdgeKind = 'ww' | 'wr' | 'rw' | 'clock' | 'client' | 'on';

export interface Edge {
  readonly from: number;
  readonly to: number;
  readonly kind: EdgeKind;
  /** The key and element that cause the dependency, such as `x 3`, or an empty string. */
  readonly about: string;
}

export class Graph {
  readonly #out: Edge[][] = [];

  addNode(): number {
    return this.#out.push([]) - 1;
  }

  /** Adds an edge, unless it is a self-loop. */
  addEdge(from: number, to: number, kind: EdgeKind, about = ''): void {
    if (from !== to) this.#out[from]?.push({ from, to, kind, about });
  }

  get size(): number {
    return this.#out.length;
  }

  from(node: number): readonly Edge[] {
    return this.#out[node] ?? [];
  }
}

interface Visit {
  readonly node: number;
  nextEdge: number;
}

/**
 * Returns the strongly connected components of at least two nodes that are reachable from `nodes` over edges of the
 * given kinds (Tarjan 1972). It is iterative, because a path can be as long as the history.
 */
export function cyclicParts(graph: Graph, kinds: ReadonlySet<EdgeKind>, nodes: Iterable<number>): readonly number[][] {
  const unvisited = -1;
  const order = new Int32Array(graph.size).fill(unvisited);
  const low = new Int32Array(graph.size);
  const isOpen = new Uint8Array(graph.size);
  const open: number[] = [];
  const parts: number[][] = [];
  let count = 0;

  const enter = (node: number): Visit => {
    order[node] = count;
    low[node] = count;
    count += 1;
    open.push(node);
    isOpen[node] = 1;
    return { node, nextEdge: 0 };
  };
  const lower = (node: number, to: number): void => {
    low[node] = Math.min(low[node] ?? 0, to);
  };
  const close = (node: number): void => {
    const part = open.splice(open.lastIndexOf(node));
    for (const member of part) isOpen[member] = 0;
    if (part.length > 1) parts.push(part);
  };

  for (const root of nodes) {
    if (order[root] !== unvisited) continue;
    const path = [enter(root)];
    for (let visit = path.at(-1); visit !== undefined; visit = path.at(-1)) {
      const { node } = visit;
      const edge = graph.from(node)[visit.nextEdge];
      visit.nextEdge += 1;
      if (edge === undefined) {
        path.pop();
        if (low[node] === order[node]) close(node);
        const parent = path.at(-1);
        if (parent !== undefined) lower(parent.node, low[node] ?? 0);
      } else if (kinds.has(edge.kind)) {
        if (order[edge.to] === unvisited) path.push(enter(edge.to));
        else if (isOpen[edge.to] === 1) lower(node, order[edge.to] ?? 0);
      }
    }
  }
  return parts;
}
