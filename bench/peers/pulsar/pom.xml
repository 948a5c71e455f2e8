<project xmlns="http://maven.apache.org/POM/4.0.0">
  <modelVersion>4.0.0</modelVersion>
  <groupId>bench</groupId><artifactId>pulsar-peer</artifactId><version>1</version>
  <dependencyManagement>
    <dependencies>
      <!-- The broker asks for parts of two releases that do not go together. -->
      <dependency><groupId>io.opentelemetry</groupId><artifactId>opentelemetry-bom</artifactId><version>1.62.0</version><type>pom</type><scope>import</scope></dependency>
    </dependencies>
  </dependencyManagement>
  <dependencies>
    <dependency>
      <groupId>org.apache.pulsar</groupId><artifactId>pulsar-broker</artifactId><version>4.2.4</version>
      <exclusions>
        <exclusion><groupId>org.apache.pulsar</groupId><artifactId>jetcd-core-shaded</artifactId></exclusion>
        <!-- These two detect Google Cloud by asking its metadata server. -->
        <exclusion><groupId>io.opentelemetry.contrib</groupId><artifactId>opentelemetry-gcp-resources</artifactId></exclusion>
        <exclusion><groupId>com.google.cloud.opentelemetry</groupId><artifactId>detector-resources-support</artifactId></exclusion>
      </exclusions>
    </dependency>
    <!-- The proxy and the offloader did not resolve in 4.2.4. Those of 4.0.8 run with the libraries of the broker. -->
    <dependency>
      <groupId>org.apache.pulsar</groupId><artifactId>pulsar-proxy</artifactId><version>4.0.8</version>
      <exclusions><exclusion><groupId>*</groupId><artifactId>*</artifactId></exclusion></exclusions>
    </dependency>
    <dependency>
      <groupId>org.apache.pulsar</groupId><artifactId>tiered-storage-jcloud</artifactId><version>4.0.8</version>
      <exclusions><exclusion><groupId>*</groupId><artifactId>*</artifactId></exclusion></exclusions>
    </dependency>
    <dependency>
      <groupId>org.apache.pulsar</groupId><artifactId>jclouds-shaded</artifactId><version>4.0.8</version>
      <exclusions><exclusion><groupId>*</groupId><artifactId>*</artifactId></exclusion></exclusions>
    </dependency>
    <dependency><groupId>com.github.seancfoley</groupId><artifactId>ipaddress</artifactId><version>5.5.0</version></dependency> <!-- for the proxy -->
    <!-- The offloader needs these types to load. Its provider for AWS is never used. -->
    <dependency>
      <groupId>com.amazonaws</groupId><artifactId>aws-java-sdk-core</artifactId><version>1.12.788</version>
      <exclusions><exclusion><groupId>*</groupId><artifactId>*</artifactId></exclusion></exclusions>
    </dependency>
  </dependencies>
</project>
