/** Texts about servers that the console cannot use, a part of `CHINESE`. */
export const CHINESE_FAILURES = {
  unreachable: '无法连接',
  untrusted: 'TLS 不受信任',
  denied: '拒绝访问',
  'The console cannot use {0}: {1}': '控制台无法使用 {0}：{1}',
  'Start the server, or check its address and the network.': '请启动该服务，或检查其地址和网络。',
  'Restart the console with -Dtls.enable=true -Dtls.client.authServer=false in JAVA_OPT_EXT, which accepts the generated certificate of that server.':
    '请在 JAVA_OPT_EXT 中加入 -Dtls.enable=true -Dtls.client.authServer=false，然后重启控制台，以接受该服务自动生成的证书。',
  'Restart the console with -Dtls.enable=true -Dtls.test.mode.enable=false -Dtls.client.authServer=true -Dtls.client.trustCertPath=FILE in JAVA_OPT_EXT. FILE has the authority of that certificate.':
    '请在 JAVA_OPT_EXT 中加入 -Dtls.enable=true -Dtls.test.mode.enable=false -Dtls.client.authServer=true -Dtls.client.trustCertPath=FILE，然后重启控制台。FILE 是签发该证书的 CA。',
  'Give the server a certificate and another tls.server.mode, or turn off TLS on the page "Name servers".':
    '请为该服务配置证书并修改 tls.server.mode，或在“NameServer”页面关闭 TLS。',
  'Restart the console with a certificate that the server trusts: -Dtls.test.mode.enable=false -Dtls.client.certPath=FILE -Dtls.client.keyPath=FILE in JAVA_OPT_EXT.':
    '请在 JAVA_OPT_EXT 中加入 -Dtls.test.mode.enable=false -Dtls.client.certPath=FILE -Dtls.client.keyPath=FILE，指定该服务信任的证书，然后重启控制台。',
  'Restart the server with tls.test.mode.enable=false, tls.server.keyPath and tls.server.certPath. To accept any certificate instead, restart the console with -Dtls.client.authServer=false in JAVA_OPT_EXT.':
    '请设置 tls.test.mode.enable=false、tls.server.keyPath 和 tls.server.certPath，然后重启该服务。如需接受任意证书，请在 JAVA_OPT_EXT 中加入 -Dtls.client.authServer=false，然后重启控制台。',
  'Use a name that the certificate has, which for a broker is its brokerIP1. For a private authority, restart the console with -Dtls.client.trustCertPath=FILE in JAVA_OPT_EXT.':
    '请使用证书中包含的名称（Broker 的名称由 brokerIP1 决定）。如果使用私有 CA，请在 JAVA_OPT_EXT 中加入 -Dtls.client.trustCertPath=FILE，然后重启控制台。',
  "Check this machine's clock, then replace the server's file tls.server.certPath, or its authority.":
    '请先检查本机时钟，再更换该服务的 tls.server.certPath 文件或其 CA。',
  'Set rocketmq.config.accessKey and rocketmq.config.secretKey in the file of the console to a super user of the brokers, and restart it.':
    '请在控制台的配置文件中把 rocketmq.config.accessKey 和 rocketmq.config.secretKey 设为 Broker 的超级用户，然后重启控制台。',
  "Grant the permission, or make the console's account, rocketmq.config.accessKey, a super user.":
    '请授予该权限，或把控制台的账号 rocketmq.config.accessKey 设为超级用户。'
} as const
