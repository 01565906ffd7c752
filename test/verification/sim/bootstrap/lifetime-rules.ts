/** The production functions that lifetime.ts enumerates, in one module so that a mutant can be compiled into them. */
export { nextCluster } from '../../../../client/core/cluster-rule.ts';
export { successorId } from '../../../../common/cluster-lineage.ts';
export { bootstrappedId } from '../../../../server/bootstrap/rules/bootstrap-rules.ts';
export { decide } from '../../../../server/bootstrap/rules/decide.ts';
export { helloRefusal } from '../../../../server/rpc/peer/peer-frames.ts';
