/** The secret keys of the shipped `plain_acl.yml` and `tools.yml`, and of RocketMQ's examples. */
export const SAMPLE_SECRET_KEYS: readonly string[] = ['12345678', '1234567']
