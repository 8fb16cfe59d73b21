/**
 * Whether a file is a copy or a restored backup, by comparing its identity (`Disk.identity`) with
 * the saved one. Such a file reflects an earlier state of the node and lacks its later votes and
 * acknowledgements (R-D7).
 */
export function isOtherFile(saved: string, found: string): boolean {
  if (saved === '' || found === '') return false
  const [inode, birthtime = '0'] = saved.split('.')
  const [inodeNow, birthtimeNow = '0'] = found.split('.')
  return (
    inode !== inodeNow || (birthtime !== '0' && birthtimeNow !== '0' && birthtime !== birthtimeNow)
  )
}
