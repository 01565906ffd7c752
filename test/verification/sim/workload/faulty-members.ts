/** Faulty members, each with one kind of bug that the checkers must detect. */
import { QuorateError } from '../../../../server/lib/quorate-error.ts';
import type { Member, TxnReply, TxnOpReply } from '../../../../server/member/member.ts';
import type { TxnCommand, TxnOp } from '../../../../server/state/model/command.ts';
import { get, put } from '../../../server/node/requests.ts';
import type { MemberWrapper } from './judged-run.ts';
import { ALL_KEYS } from './keys.ts';

/** Returns a member that delegates to `kv`, except for the methods in `changed`. */
function wrap(kv: Member, changed: Partial<Member>): Member {
  return {
    put: (command, options) => kv.put(command, options),
    deleteRange: (command, options) => kv.deleteRange(command, options),
    txn: (command, options) => kv.txn(command, options),
    range: (query, options) => kv.range(query, options),
    rangeChunk: (query, options) => kv.rangeChunk(query, options),
    compact: (command, physical, options) => kv.compact(command, physical, options),
    admin: kv.admin,
    recoveryRevision: kv.recoveryRevision,
    isLearner: false,
    servingState: 'serving',
    onServingChange: (listener) => kv.onServingChange(listener),
    isReady: true,
    expectsLeader: true,
    onReadyChange: (listener) => kv.onReadyChange(listener),
    ...changed,
  };
}

/** Returns a function that yields true on every `every`-th call. */
function nowAndThen(every: number): () => boolean {
  let times = 0;
  return () => {
    times += 1;
    return times % every === 0;
  };
}

export const losesWrites: MemberWrapper = (kv) => {
  const lies = nowAndThen(4);
  return wrap(kv, {
    put: async (command, options) => {
      if (!lies()) return kv.put(command, options);
      const { header } = await kv.range(get('a'));
      return { header: { ...header, revision: header.revision + 1 }, prevKv: undefined };
    },
  });
};

/** Serves linearizable reads at the last revision that this member returned, however old that is. */
export const readsStale: MemberWrapper = (kv) => {
  let told = 1;
  const tell = <T extends { readonly header: { readonly revision: number } }>(answer: T): T => {
    told = Math.max(told, answer.header.revision);
    return answer;
  };
  return wrap(kv, {
    put: async (command, options) => tell(await kv.put(command, options)),
    deleteRange: async (command, options) => tell(await kv.deleteRange(command, options)),
    txn: async (command, options) => tell(await kv.txn(command, options)),
    compact: async (command, physical, options) => tell(await kv.compact(command, physical, options)),
    range: async (query, options) => {
      if (query.serializable || query.revision > 0) return tell(await kv.range(query, options));
      const revision = told;
      const answer = await kv.range({ ...query, revision }, options);
      return { ...answer, header: { ...answer.header, revision } };
    },
  });
};

export const appliesHalfTxns: MemberWrapper = (kv) => {
  const isWrite = ({ kind }: TxnOp): boolean => kind === 'put';
  return wrap(kv, {
    txn: async (command, options) => {
      const { success } = command;
      if (success.length < 2 || !success.every(isWrite)) return kv.txn(command, options);
      const half = await kv.txn({ ...command, success: success.slice(0, 1) }, options);
      if (!half.succeeded) return half;
      const { revision } = half.header;
      return { ...half, results: success.map((): TxnOpReply => ({ kind: 'put', revision, prevKv: undefined })) };
    },
  });
};

export const writesTwice: MemberWrapper = (kv) => {
  const lies = nowAndThen(5);
  return wrap(kv, {
    put: async (command, options) => {
      const answer = await kv.put(command, options);
      if (lies()) await kv.put(command, options);
      return answer;
    },
  });
};

export const writesUnasked: MemberWrapper = (kv) => {
  const lies = nowAndThen(5);
  return wrap(kv, {
    put: async (command, options) => {
      if (lies()) await kv.put(put(command.key, 'nobody wrote this'), options);
      return kv.put(command, options);
    },
  });
};

export const takesTheWrongBranch: MemberWrapper = (kv) => {
  const lies = nowAndThen(3);
  return wrap(kv, {
    txn: async (command, options) => {
      if (command.compares.length === 0 || !lies()) return kv.txn(command, options);
      const { success, failure } = command;
      const answer = await kv.txn({ ...command, success: failure, failure: success }, options);
      return { ...answer, succeeded: !answer.succeeded };
    },
  });
};

/** Drops the comparisons of transactions, which causes lost updates. */
export const ignoresGuards: MemberWrapper = (kv) =>
  wrap(kv, { txn: (command, options) => kv.txn({ ...command, compares: [] }, options) });

export const deniesWrites: MemberWrapper = (kv) => {
  const lies = nowAndThen(4);
  return wrap(kv, {
    put: async (command, options) => {
      const answer = await kv.put(command, options);
      if (lies()) throw new QuorateError('PROPOSAL_DROPPED');
      return answer;
    },
  });
};

export const miscounts: MemberWrapper = (kv) => {
  const lies = nowAndThen(6);
  return wrap(kv, {
    range: async (query, options) => {
      const answer = await kv.range(query, options);
      return lies() ? { ...answer, count: answer.count + 1 } : answer;
    },
  });
};

export const miscountsDeletes: MemberWrapper = (kv) => {
  const lies = nowAndThen(3);
  return wrap(kv, {
    deleteRange: async (command, options) => {
      const answer = await kv.deleteRange(command, options);
      return lies() ? { ...answer, deleted: answer.deleted + 1 } : answer;
    },
  });
};

export const changesThePast: MemberWrapper = (kv) => {
  const lies = nowAndThen(3);
  return wrap(kv, {
    range: async (query, options) => {
      const answer = await kv.range(query, options);
      if (query.revision === 0 || answer.kvs.length === 0 || !lies()) return answer;
      return { ...answer, kvs: answer.kvs.slice(1), count: answer.count - 1 };
    },
  });
};

/** Omits one key from the final read of the whole store. */
export const forgets: MemberWrapper = (kv) =>
  wrap(kv, {
    range: async (query, options) => {
      const answer = await kv.range(query, options);
      const isAll = query.key === ALL_KEYS.key && query.revision === 0;
      return isAll ? { ...answer, kvs: answer.kvs.slice(1), count: answer.count - 1 } : answer;
    },
  });

/** Sometimes returns a key with the value of the next key. */
export const mixesValuesUp: MemberWrapper = (kv) => {
  const lies = nowAndThen(4);
  return wrap(kv, {
    range: async (query, options) => {
      const answer = await kv.range(query, options);
      const [first, second] = answer.kvs;
      if (first === undefined || second === undefined || !lies()) return answer;
      return { ...answer, kvs: [{ ...first, value: second.value }, ...answer.kvs.slice(1)] };
    },
  });
};

export const saysOtherMember: MemberWrapper = (kv, id) =>
  wrap(kv, {
    range: async (query, options) => {
      const answer = await kv.range(query, options);
      return { ...answer, header: { ...answer.header, memberId: id + 1n } };
    },
  });

export const saysOtherCluster: MemberWrapper = (kv, id) =>
  wrap(kv, {
    range: async (query, options) => {
      const answer = await kv.range(query, options);
      return { ...answer, header: { ...answer.header, clusterId: id } };
    },
  });

export const goesBackInTerms: MemberWrapper = (kv) => {
  let term = 1000;
  return wrap(kv, {
    range: async (query, options) => {
      const answer = await kv.range(query, options);
      term -= 1;
      return { ...answer, header: { ...answer.header, raftTerm: term } };
    },
  });
};

export const goesBackInTime: MemberWrapper = (kv) => {
  const lies = nowAndThen(5);
  return wrap(kv, {
    range: async (query, options) => {
      const answer = await kv.range(query, options);
      if (!query.serializable || !lies()) return answer;
      return { ...answer, header: { ...answer.header, revision: 1 }, kvs: [], count: 0 };
    },
  });
};

export const rejectsWith =
  (error: Error): MemberWrapper =>
  (kv) => {
    const lies = nowAndThen(5);
    return wrap(kv, {
      put: (command, options) => (lies() ? Promise.reject(error) : kv.put(command, options)),
    });
  };

export const throws: MemberWrapper = (kv) => {
  const lies = nowAndThen(5);
  return wrap(kv, {
    put: (command, options) => {
      if (lies()) throw new Error('thrown');
      return kv.put(command, options);
    },
  });
};

export const settlesTwice: MemberWrapper = (kv) => {
  const twice = (once: ReturnType<Member['put']>): typeof once => {
    const both: typeof once.then = (done, failed) => {
      void once.then(done, failed);
      return once.then(done, failed);
    };
    return new Proxy(once, { get: (promise, name): unknown => (name === 'then' ? both : Reflect.get(promise, name)) });
  };
  return wrap(kv, { put: (command, options) => twice(kv.put(command, options)) });
};

export const answersOtherOps: MemberWrapper = (kv) =>
  wrap(kv, {
    txn: async (command, options) => {
      const answer = await kv.txn(command, options);
      return hasPut(command, answer) ? { ...answer, results: answer.results.map(asDelete) } : answer;
    },
  });

function hasPut({ success }: TxnCommand, { succeeded }: TxnReply): boolean {
  return succeeded && success.some(({ kind }) => kind === 'put');
}

function asDelete(result: TxnOpReply): TxnOpReply {
  return result.kind === 'put' ? { kind: 'deleteRange', revision: result.revision, deleted: 0, prevKvs: [] } : result;
}
