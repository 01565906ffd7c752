/** The production functions that lifetime.ts enumerates, in one module so that a mutant can be compiled into them. */
export { nextCluster } from '../../../../client/core/cluster-rule.js';
export { successorId } from '../../../../common/cluster-lineage.js';
export { bootstrappedId } from '../../../../server/bootstrap/rules/bootstrap-rules.js';
export { decide } from '../../../../server/bootstrap/rules/decide.js';
export { helloRefusal } from '../../../../server/rpc/peer/peer-frames.js';
