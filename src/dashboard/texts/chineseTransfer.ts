/** Texts of the export and the import. */
export const CHINESE_TRANSFER = {
  'Export and import': '导出与导入',
  Export: '导出',
  Import: '导入',
  File: '文件',
  'One file with topics, consumer groups, users, policies and quotas, as mqadmin apply reads it. An import shows what changes before it changes anything.':
    '将主题、消费组、用户、权限策略和配额导出为一个文件，格式与 mqadmin apply 相同。导入前会先显示将发生的变更。',
  'With the passwords of users': '包含用户密码',
  'There is no cluster or broker {0}. Choose one of {1}.': '集群或 Broker {0} 不存在。可选：{1}。',
  'Allow changes that hide or delete messages': '允许会隐藏或删除消息的变更',
  'Allow moving the keys of ordered topics': '允许改变顺序主题中 Key 所在的队列',
  'The import changes nothing.': '导入不会产生任何变更。',
  '{0} to create, {1} to change, {2} to delete.': '新增 {0} 个，修改 {1} 个，删除 {2} 个。',
  'Nothing is imported unless you go back and select "{0}".':
    '须返回并勾选“{0}”，否则不会导入任何内容。',
  '{0} is created': '新增{0}',
  '{0} is changed': '修改{0}',
  '{0} is deleted': '删除{0}',
  '{0} more changes are not listed.': '另有 {0} 项变更未列出。',
  'Warning for {0}: this {1}.': '{0} 的风险：{1}。',
  'Choose a cluster or broker as place: {0}.': '请用 place 指定集群或 Broker：{0}。',
  'The file cannot be imported: {0}': '无法导入该文件：{0}',
  'Note: {0}.': '注意：{0}。'
} as const
