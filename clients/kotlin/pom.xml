<?xml version="1.0" encoding="UTF-8"?>
<project xmlns="http://maven.apache.org/POM/4.0.0" xmlns:xsi="http://www.w3.org/2001/XMLSchema-instance"
         xsi:schemaLocation="http://maven.apache.org/POM/4.0.0 https://maven.apache.org/xsd/maven-4.0.0.xsd">
  <modelVersion>4.0.0</modelVersion>

  <groupId>io.github.throng-chat</groupId>
  <artifactId>throng</artifactId>
  <version>0.3.0</version>
  <name>throng for Kotlin</name>
  <description>The SDK of throng, group chat without a member limit</description>
  <licenses>
    <license><name>MIT</name></license>
    <license><name>Apache-2.0</name></license>
  </licenses>

  <properties>
    <project.build.sourceEncoding>UTF-8</project.build.sourceEncoding>
    <kotlin.version>2.4.21</kotlin.version>
    <!-- It would outlive Maven, and keep waiting whoever reads what Maven says. -->
    <kotlin.compiler.daemon>false</kotlin.compiler.daemon>
    <!-- Where everything is built. -->
    <throng.build>${project.basedir}/target</throng.build>
    <!-- A library and the program that writes its bindings, if they are built already; see native.sh. -->
    <throng.library />
    <throng.bindgen />
  </properties>

  <dependencyManagement>
    <dependencies>
      <!-- kotlin-test-junit5 would select older parts of JUnit. -->
      <dependency>
        <groupId>org.junit</groupId>
        <artifactId>junit-bom</artifactId>
        <version>6.1.3</version>
        <type>pom</type>
        <scope>import</scope>
      </dependency>
    </dependencies>
  </dependencyManagement>

  <dependencies>
    <dependency>
      <groupId>org.jetbrains.kotlin</groupId>
      <artifactId>kotlin-stdlib</artifactId>
      <version>${kotlin.version}</version>
    </dependency>
    <dependency>
      <groupId>org.jetbrains.kotlinx</groupId>
      <artifactId>kotlinx-coroutines-core</artifactId>
      <version>1.11.0</version>
    </dependency>
    <!-- It must support Android 8, and Android's pages of 16 KB, which it does from 5.17 on. -->
    <dependency>
      <groupId>net.java.dev.jna</groupId>
      <artifactId>jna</artifactId>
      <version>5.19.1</version>
    </dependency>

    <dependency>
      <groupId>org.jetbrains.kotlin</groupId>
      <artifactId>kotlin-test-junit5</artifactId>
      <version>${kotlin.version}</version>
      <scope>test</scope>
    </dependency>
    <dependency>
      <groupId>org.junit.jupiter</groupId>
      <artifactId>junit-jupiter</artifactId>
      <scope>test</scope>
    </dependency>
    <dependency>
      <groupId>org.jetbrains.kotlinx</groupId>
      <artifactId>kotlinx-serialization-json-jvm</artifactId>
      <version>1.13.0</version>
      <scope>test</scope>
    </dependency>
  </dependencies>

  <build>
    <directory>${throng.build}</directory>
    <resources>
      <resource><directory>${throng.build}/native</directory></resource>
    </resources>
    <plugins>
      <plugin>
        <groupId>org.apache.maven.plugins</groupId>
        <artifactId>maven-enforcer-plugin</artifactId>
        <version>3.7.0</version>
        <executions>
          <execution>
            <goals><goal>enforce</goal></goals>
            <configuration>
              <rules>
                <requireJavaVersion><version>25</version></requireJavaVersion>
                <requireMavenVersion><version>3.10</version></requireMavenVersion>
              </rules>
            </configuration>
          </execution>
        </executions>
      </plugin>
      <plugin>
        <groupId>org.codehaus.mojo</groupId>
        <artifactId>exec-maven-plugin</artifactId>
        <version>3.7.0</version>
        <executions>
          <execution>
            <id>native</id>
            <phase>generate-sources</phase>
            <goals><goal>exec</goal></goals>
            <configuration>
              <executable>sh</executable>
              <arguments>
                <argument>${project.basedir}/native.sh</argument>
                <argument>${throng.build}</argument>
              </arguments>
              <environmentVariables>
                <THRONG_LIBRARY>${throng.library}</THRONG_LIBRARY>
                <THRONG_BINDGEN>${throng.bindgen}</THRONG_BINDGEN>
              </environmentVariables>
            </configuration>
          </execution>
        </executions>
      </plugin>
      <plugin>
        <groupId>org.jetbrains.kotlin</groupId>
        <artifactId>kotlin-maven-plugin</artifactId>
        <version>${kotlin.version}</version>
        <executions>
          <execution>
            <id>compile</id>
            <phase>compile</phase>
            <goals><goal>compile</goal></goals>
            <configuration>
              <sourceDirs>
                <sourceDir>${project.basedir}/src/main/kotlin</sourceDir>
                <sourceDir>${throng.build}/bindings</sourceDir>
              </sourceDirs>
              <!-- Android 8 runs the same classes, so they keep the bytecode of Java 11. They also see only its API: with a newer one,
                   calls such as `removeLast()` bind to methods of `java.util.List` that older Android lacks. -->
              <jvmTarget>11</jvmTarget>
              <args><arg>-Xjdk-release=11</arg></args>
            </configuration>
          </execution>
          <execution>
            <id>test-compile</id>
            <phase>test-compile</phase>
            <goals><goal>test-compile</goal></goals>
            <configuration>
              <sourceDirs>
                <sourceDir>${project.basedir}/src/test/kotlin</sourceDir>
                <sourceDir>${project.basedir}/examples/bot/src/main/kotlin</sourceDir>
                <!-- The program of the library's page, when the tests of the workspace run. -->
                <sourceDir>${throng.build}/page</sourceDir>
              </sourceDirs>
              <jvmTarget>25</jvmTarget>
            </configuration>
          </execution>
        </executions>
      </plugin>
      <plugin>
        <groupId>org.apache.maven.plugins</groupId>
        <artifactId>maven-surefire-plugin</artifactId>
        <version>3.6.1</version>
        <configuration>
          <argLine>--enable-native-access=ALL-UNNAMED</argLine>
          <trimStackTrace>false</trimStackTrace>
        </configuration>
      </plugin>
      <plugin>
        <!-- For observer.sh. -->
        <groupId>org.apache.maven.plugins</groupId>
        <artifactId>maven-dependency-plugin</artifactId>
        <version>3.11.0</version>
        <executions>
          <execution>
            <phase>package</phase>
            <goals><goal>copy-dependencies</goal></goals>
            <configuration><outputDirectory>${throng.build}/libraries</outputDirectory></configuration>
          </execution>
        </executions>
      </plugin>
      <plugin>
        <!-- `mvn dokka:dokka` writes the API reference. It needs no native library, because no public signature uses the bindings. -->
        <groupId>org.jetbrains.dokka</groupId>
        <artifactId>dokka-maven-plugin</artifactId>
        <version>2.2.0</version>
        <configuration>
          <sourceDirectories><dir>${project.basedir}/src/main/kotlin</dir></sourceDirectories>
          <outputDir>${throng.build}/dokka</outputDir>
          <offlineMode>true</offlineMode>
          <failOnWarning>true</failOnWarning>
        </configuration>
      </plugin>
      <plugin>
        <groupId>org.apache.maven.plugins</groupId>
        <artifactId>maven-jar-plugin</artifactId>
        <version>3.5.1</version>
        <configuration>
          <archive>
            <manifestEntries><Automatic-Module-Name>throng</Automatic-Module-Name></manifestEntries>
          </archive>
        </configuration>
      </plugin>
    </plugins>
  </build>

  <profiles>
    <profile>
      <!-- How Kotlin is written: `mvn -Pstyle verify`, and `mvn -Pstyle ktlint:format`. -->
      <id>style</id>
      <build>
        <plugins>
          <plugin>
            <groupId>com.github.gantsign.maven</groupId>
            <artifactId>ktlint-maven-plugin</artifactId>
            <version>3.7.1</version>
            <executions>
              <execution>
                <goals><goal>check</goal></goals>
              </execution>
            </executions>
            <configuration>
              <sourceRoots>
                <sourceRoot>${project.basedir}/src/main/kotlin</sourceRoot>
              </sourceRoots>
              <testSourceRoots>
                <testSourceRoot>${project.basedir}/src/test/kotlin</testSourceRoot>
                <testSourceRoot>${project.basedir}/examples/bot/src/main/kotlin</testSourceRoot>
              </testSourceRoots>
            </configuration>
          </plugin>
        </plugins>
      </build>
    </profile>
  </profiles>
</project>
