/** The planner. Commands load it on demand, because its schema would slow the start of all. */
export { exportCluster, yamlText } from './exportFile.ts'
export { type ClusterFile, jsonSchema } from './format.ts'
export { parseClusterFile } from './parseFile.ts'
export { inlinePasswords, readPasswords, withPasswordFiles } from './passwords.ts'
export { executePlan, type Plan, planCluster } from './planner.ts'
export { isRocketMqText } from './rocketmqFiles.ts'
export { clusterState } from './state.ts'
