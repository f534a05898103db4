    <service name="web">
      <ip address="10.77.0.100/24"/>
      <apache name="www" config_file="/etc/apache2/apache2.conf" server_root="/etc/apache2"/>
      <clientcheck type="http"/>
    </service>
    <service name="api">
      <ip address="10.77.0.101/24"/>
      <systemd name="nginx" unit="nginx.service"/>
      <clientcheck type="http" port="8080" path="/health" text="ok"/>
    </service>
    <service name="cache">
      <ip address="10.77.0.102/24"/>
      <systemd name="redis" unit="redis-server.service"/>
      <clientcheck type="redis"/>
    </service>
    <service name="files">
      <ip address="10.77.0.103/24"/>
      <systemd name="samba" unit="smbd.service"/>
      <clientcheck type="smb"/>
    </service>
