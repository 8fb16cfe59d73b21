<!-- RocketMQ 5.x spends seconds on its own logging configuration. -->
<configuration><root level="OFF"/></configuration>
