/**
 * RocketMQ's version numbers are ordinals of an enumeration with two entries for each release,
 * `Vx_y_z_SNAPSHOT` and `Vx_y_z` (`MQVersion`). Only the first ones are irregular, so the table is
 * computed.
 */
const names: string[] = makeNames()

/** Ordinals of releases that changed behaviour. */
export const Version = {
  V3_0_7_SNAPSHOT: 28,
  V3_0_11: 37,
  V3_1_8_SNAPSHOT: 62,
  V3_4_9: 121,
  V4_0_0_SNAPSHOT: 212,
  V4_1_0_SNAPSHOT: 232,
  V4_9_4: 401,
  V4_9_7: 407,
  V4_9_8: 409,
  V5_0_0: 413,
  V5_3_1_SNAPSHOT: 474,
  V5_3_3: 479,
  V5_5_0: 513
} as const

/**
 * Returns the name of a version ordinal, such as `V5_3_3`; HIGHER_VERSION beyond the table, the
 * first name for negative numbers.
 */
export function versionName(ordinal: number): string {
  return names[Math.max(0, ordinal)] ?? 'HIGHER_VERSION'
}

function makeNames(): string[] {
  const result = ['V3_0_0_SNAPSHOT', 'V3_0_0_ALPHA1']
  for (let beta = 1; beta <= 9; beta++) {
    if (beta >= 6) result.push(`V3_0_0_BETA${beta}_SNAPSHOT`)
    result.push(`V3_0_0_BETA${beta}`)
  }
  result.push('V3_0_0_FINAL')
  const release = (major: number, minor: number, patch: number): void => {
    result.push(`V${major}_${minor}_${patch}_SNAPSHOT`, `V${major}_${minor}_${patch}`)
  }
  for (let patch = 1; patch <= 15; patch++) release(3, 0, patch)
  for (let minor = 1; minor <= 2; minor++)
    for (let patch = 0; patch <= 9; patch++) release(3, minor, patch)
  for (let minor = 3; minor <= 9; minor++)
    for (let patch = 1; patch <= 9; patch++) release(3, minor, patch)
  for (let major = 4; major <= 5; major++)
    for (let minor = 0; minor <= 9; minor++)
      for (let patch = 0; patch <= 9; patch++) release(major, minor, patch)
  result.push('HIGHER_VERSION')
  return result
}
